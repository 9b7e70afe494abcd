//! `ottla acl why`: the decision of the authorizer, with its reason.

use client::cluster::Cluster;
use metadata::records::AccessControlEntryRecord;
use metadata::{Acls, Image, Record};
use model::KafkaPrincipal;
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, CLUSTER, PatternType, ResourceType, WILDCARD};
use security::{Authorizer, Client, Rule};
use serde::Serialize;
use sorting::Collect as _;

use super::arguments;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::queries::acl::{ListedAcl, describe, read};

/// The arguments of `ottla acl why`.
#[derive(Debug, clap::Args)]
pub struct WhyArgs {
    /// The principal, such as User:alice.
    #[arg(value_parser = arguments::principal)]
    principal: String,
    /// The operation, such as Read.
    #[arg(value_parser = arguments::operation)]
    operation: AclOperation,
    /// The resource: topic:NAME, group:NAME, transactional-id:NAME, delegation-token:ID, user:PRINCIPAL, or cluster.
    #[arg(value_parser = resource)]
    resource: (ResourceType, String),
    /// The address from which the client connects.
    #[arg(long, default_value = WILDCARD, hide_default_value = true, value_parser = address)]
    host: String,
    /// A group that the client's OAuth token lists, so that ACLs for `Group:GROUP` apply; may be repeated.
    #[arg(long, value_name = "GROUP")]
    member_of: Vec<String>,
    /// The brokers' `super.users` setting. Pass it here, because clients cannot read it from Apache Kafka.
    #[arg(long, value_name = "PRINCIPAL;...")]
    super_users: Option<String>,
    /// Assumes that the brokers have `allow.everyone.if.no.acl.found=true`.
    #[arg(long)]
    allow_everyone_if_no_acl_found: bool,
}

/// Formats an IP address as brokers do before they compare it with the host of an ACL.
fn address(text: &str) -> Result<String, String> {
    Ok(text.parse().map_or_else(|_| text.to_owned(), wire::java_address))
}

fn resource(text: &str) -> Result<(ResourceType, String), String> {
    if text.eq_ignore_ascii_case("cluster") {
        return Ok((ResourceType::Cluster, CLUSTER.to_owned()));
    }
    let (kind, name) = text.split_once(':').ok_or("it must be TYPE:NAME, such as topic:orders, or cluster")?;
    let kind = kind.replace('-', "_");
    let mut known = ResourceType::ALL.iter().filter(|it| it.is_concrete());
    let found = known.find(|it| it.name().eq_ignore_ascii_case(&kind));
    found.map(|kind| (*kind, name.to_owned())).ok_or_else(|| format!("there are no resources of type {kind}"))
}

/// The output of `ottla acl why`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Decision {
    is_allowed: bool,
    reason: String,
    /// The ACL that decides the outcome; null for a super user, or if no ACL matches.
    acl: Option<ListedAcl>,
}

pub async fn why(cluster: &mut Cluster, args: &WhyArgs) -> Result<Report, ToolError> {
    let (resource_type, name) = &args.resource;
    if !resource_type.operations().contains(&args.operation) {
        let (kind, operation) = (resource_type.name(), args.operation.name());
        return Err(ToolError::Usage(format!("{kind} has no operation {operation}")));
    }
    let filter = AclFilter {
        resource_type: *resource_type,
        resource_name: Some(name.clone()),
        pattern_type: PatternType::Match,
        principal: None,
        host: None,
        operation: AclOperation::Any,
        permission_type: AclPermissionType::Any,
    };
    let acls = read(cluster, &filter).await?;
    let allow_everyone = args.allow_everyone_if_no_acl_found.to_string();
    let authorizer = Authorizer::new(args.super_users.as_deref(), Some(&allow_everyone)).map_err(ToolError::Usage)?;
    let groups = args.member_of.iter().map(|name| name.strip_prefix("Group:").unwrap_or(name).to_owned()).collect_set();
    let client = Client::new(&KafkaPrincipal::parse(&args.principal), args.host.clone()).in_groups(&groups.into());
    let rule = authorizer.authorize(&image(&acls), &client, args.operation, (*resource_type, name));
    let mut reason = reason(&rule, &args.principal);
    // Whoever gives the super users is taken to know the brokers' settings.
    if rule == (Rule::Default { is_allowed: false }) && args.super_users.is_none() {
        let or_setting = if acls.is_empty() { ", or the brokers have allow.everyone.if.no.acl.found=true" } else { "" };
        reason += &format!(" (unless {} is one of the brokers' super.users{or_setting})", args.principal);
    }
    let of_groups = acls.iter().map(|acl| acl.principal.as_str()).filter(|it| it.starts_with("Group:")).collect_set();
    if args.member_of.is_empty() && !of_groups.is_empty() && rule != Rule::SuperUser {
        reason += &format!("; there are ACLs for {} too: see --member-of", Vec::from_iter(of_groups).join(", "));
    }
    let acl = match &rule {
        Rule::Acl(acl) => Some(ListedAcl::from(&**acl)),
        _ => None,
    };
    let decision = Decision { is_allowed: rule.is_allowed(), reason, acl };
    let word = if decision.is_allowed { "allowed" } else { "denied" };
    Ok(Report::new(format!("{word}: {}", crate::frame::printable::printable(&decision.reason)), &decision))
}

/// Returns the ACLs in the form that the authorizer reads.
fn image(acls: &[Acl]) -> Acls {
    let mut image = Image::default();
    for (number, acl) in (1..).zip(acls) {
        let record = AccessControlEntryRecord::new(model::Uuid::from_bytes(u128::to_be_bytes(number)), acl.clone());
        image.replay(&Record::AccessControlEntry(record));
    }
    image.acls
}

fn reason(rule: &Rule, principal: &str) -> String {
    match rule {
        Rule::SuperUser => format!("{principal} is a super user"),
        Rule::Acl(acl) => format!("by the ACL {}", describe(acl)),
        Rule::Default { is_allowed: true } => {
            "the resource has no ACL, and allow.everyone.if.no.acl.found is true".to_owned()
        }
        Rule::Default { is_allowed: false } => "no ACL allows it".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deciding_acl_is_named() {
        let acl = |permission_type, operation, pattern_type, name: &str| Acl {
            resource_type: ResourceType::Topic,
            resource_name: name.to_owned(),
            pattern_type,
            principal: "User:alice".to_owned(),
            host: WILDCARD.to_owned(),
            operation,
            permission_type,
        };
        let acls = image(&[
            acl(AclPermissionType::Allow, AclOperation::All, PatternType::Literal, "orders"),
            acl(AclPermissionType::Deny, AclOperation::Write, PatternType::Prefixed, "ord"),
        ]);
        let client = Client::new(&KafkaPrincipal::user("alice"), WILDCARD.to_owned());
        let explain = |operation| {
            let rule = Authorizer::default().authorize(&acls, &client, operation, (ResourceType::Topic, "orders"));
            reason(&rule, "User:alice")
        };
        assert_eq!(explain(AclOperation::Write), "by the ACL DENY User:alice WRITE on TOPIC ord (PREFIXED)");
        assert_eq!(explain(AclOperation::Read), "by the ACL ALLOW User:alice ALL on TOPIC orders (LITERAL)");
    }

    #[test]
    fn a_resource_argument_must_include_its_type() {
        assert_eq!(resource("transactional-id:pay:1"), Ok((ResourceType::TransactionalId, "pay:1".to_owned())));
        assert_eq!(resource("cluster"), Ok((ResourceType::Cluster, CLUSTER.to_owned())));
        assert!(resource("orders").is_err());
    }

    #[test]
    fn an_ipv6_host_is_spelled_as_brokers_spell_it() {
        let command = <WhyArgs as clap::Args>::augment_args(clap::Command::new("why"));
        let matches = command.try_get_matches_from(["why", "User:alice", "Read", "topic:a", "--host=::1"]).unwrap();
        assert_eq!(matches.get_one::<String>("host").unwrap(), "0:0:0:0:0:0:0:1");
    }
}
