//! `ottla acl why`: the brokers' decision on an operation, with its reason.
//!
//! The authorizer decides on one right at a time, but an operation may need a second right, or may be allowed through
//! another one. [`Subject::decide`] has these cases, which are those of Kafka's request handlers.

use client::admin::acls::ANY;
use client::cluster::Cluster;
use metadata::records::AccessControlEntryRecord;
use metadata::{Acls, Image, Record};
use model::KafkaPrincipal;
use model::acl::{Acl, AclFilter, AclOperation, CLUSTER, PatternType, ResourceType, WILDCARD};
use security::{Authorizer, Client, Rule};
use serde::Serialize;
use sorting::Collect as _;

use super::arguments;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::queries::acl::{ListedAcl, describe, read_all};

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
    /// The ACL that decides the outcome; null for a super user, or if no single ACL decides.
    acl: Option<ListedAcl>,
}

pub async fn why(cluster: &mut Cluster, args: &WhyArgs) -> Result<Report, ToolError> {
    let (resource_type, name) = &args.resource;
    if !resource_type.operations().contains(&args.operation) {
        let (kind, operation) = (resource_type.name(), args.operation.name());
        return Err(ToolError::Usage(format!("{kind} has no operation {operation}")));
    }
    let acls = read_all(cluster, &filters(args.operation, (*resource_type, name))).await?;
    let groups = args.member_of.iter().map(|name| name.strip_prefix("Group:").unwrap_or(name).to_owned()).collect_set();
    let client = Client::new(&KafkaPrincipal::parse(&args.principal), args.host.clone()).in_groups(&groups.into());
    let image = image(&acls);
    let with_setting = |allows_everyone: bool| {
        let authorizer = Authorizer::new(args.super_users.as_deref(), Some(&allows_everyone.to_string()));
        authorizer.map(|authorizer| Subject { authorizer, acls: &image, client: &client }).map_err(ToolError::Usage)
    };
    let subject = with_setting(args.allow_everyone_if_no_acl_found)?;
    let mut decision = subject.decide(args.operation, (*resource_type, name));
    // Whoever gives the super users is taken to know the brokers' settings.
    if !decision.is_allowed && args.super_users.is_none() {
        let depends_on_setting = with_setting(true)?.decide(args.operation, (*resource_type, name)).is_allowed;
        let or_setting =
            if depends_on_setting { ", or the brokers have allow.everyone.if.no.acl.found=true" } else { "" };
        if decision.acl.is_none() || depends_on_setting {
            decision.reason += &format!(" (unless {} is one of the brokers' super.users{or_setting})", args.principal);
        }
    }
    let of_groups = acls.iter().map(|acl| acl.principal.as_str()).filter(|it| it.starts_with("Group:")).collect_set();
    let is_super_user = subject.rule(args.operation, (*resource_type, name)) == Rule::SuperUser;
    if args.member_of.is_empty() && !of_groups.is_empty() && !is_super_user {
        let groups = Vec::from_iter(of_groups).join(", ");
        decision.reason += &format!("; there are ACLs for {groups} too: see --member-of");
    }
    let word = if decision.is_allowed { "allowed" } else { "denied" };
    Ok(Report::new(format!("{word}: {}", crate::frame::printable::printable(&decision.reason)), &decision))
}

/// Returns the filters for all ACLs that can affect the decision.
fn filters(operation: AclOperation, (resource_type, name): Resource<'_>) -> Vec<AclFilter> {
    let resource_name = Some(name.to_owned());
    let mut filters = vec![AclFilter { resource_type, resource_name, pattern_type: PatternType::Match, ..ANY }];
    match (resource_type, operation) {
        (ResourceType::Topic, AclOperation::Create | AclOperation::Delete) => {
            filters.push(AclFilter { resource_type: ResourceType::Cluster, ..ANY });
        }
        (ResourceType::Cluster, AclOperation::IdempotentWrite) => {
            filters.push(AclFilter { resource_type: ResourceType::Topic, ..ANY });
        }
        _ => {}
    }
    filters
}

/// The type and the name of a resource.
type Resource<'a> = (ResourceType, &'a str);

/// A client, with the settings and the ACLs that apply to it.
struct Subject<'a> {
    authorizer: Authorizer,
    acls: &'a Acls,
    client: &'a Client,
}

impl Subject<'_> {
    fn rule(&self, operation: AclOperation, resource: Resource<'_>) -> Rule {
        self.authorizer.authorize(self.acls, self.client, operation, resource)
    }

    /// Decides whether the client can carry out an operation.
    fn decide(&self, operation: AclOperation, resource: Resource<'_>) -> Decision {
        use AclOperation::{Create, CreateTokens, Delete, Describe, DescribeTokens};
        use AclOperation::{IdempotentWrite, Read, TwoPhaseCommit, Write};
        use ResourceType::{Cluster, DelegationToken, Group, Topic, TransactionalId, User};
        // A client looks up the leader of a topic, and the coordinator of a group or transaction, with Describe. The
        // operations below imply that right, but an ACL can still deny it.
        let also_needed: &[AclOperation] = match (resource.0, operation) {
            (Topic, Read | Write | Delete) | (Group, Read | Delete) | (TransactionalId, Write) => &[Describe],
            (TransactionalId, TwoPhaseCommit) => &[Write, Describe],
            _ => &[],
        };
        let mut decision = self.decision(&self.rule(operation, resource), "");
        for needed in also_needed {
            let rule = self.rule(*needed, resource);
            if decision.is_allowed && !rule.is_allowed() {
                decision = self.decision(&rule, &format!("{} also needs {}: ", operation.name(), needed.name()));
            }
        }
        if decision.is_allowed {
            return decision;
        }
        let allowed = |reason: &str| Decision { is_allowed: true, reason: reason.to_owned(), acl: None };
        match (resource.0, operation) {
            // The controller asks about the cluster first. If that is allowed, it ignores even a denial on the topic.
            (Topic, Create | Delete) => {
                let rule = self.rule(operation, (Cluster, CLUSTER));
                let verb = if operation == Create { "creates any topic" } else { "deletes any topic, but trims none" };
                let remark = format!("{} on the cluster {verb}: ", operation.name());
                if rule.is_allowed() { self.decision(&rule, &remark) } else { decision }
            }
            (Cluster, IdempotentWrite) if self.authorizer.authorize_any(self.acls, self.client, Write, Topic) => {
                allowed("WRITE on any topic is enough, from Apache Kafka 2.8 on")
            }
            (User, CreateTokens | DescribeTokens) if resource.1 == self.client.principal() => {
                allowed("a principal needs no ACL for its own tokens")
            }
            (DelegationToken, Describe) => {
                decision.reason += ", but its owner, its requester and its renewers may describe a token, and so may \
                                    whoever has DESCRIBE_TOKENS on its owner";
                decision
            }
            _ => decision,
        }
    }

    /// Returns the decision of one rule. Its reason begins with `remark`.
    fn decision(&self, rule: &Rule, remark: &str) -> Decision {
        let acl = match rule {
            Rule::Acl(acl) => Some(ListedAcl::from(&**acl)),
            _ => None,
        };
        let reason = format!("{remark}{}", reason(rule, self.client.principal()));
        Decision { is_allowed: rule.is_allowed(), reason, acl }
    }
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
    use model::acl::AclPermissionType;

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
    fn a_principal_needs_no_acl_for_its_own_tokens() {
        let client = Client::new(&KafkaPrincipal::user("alice"), WILDCARD.to_owned());
        let subject = Subject { authorizer: Authorizer::default(), acls: &image(&[]), client: &client };
        assert!(subject.decide(AclOperation::CreateTokens, (ResourceType::User, "User:alice")).is_allowed);
        assert!(!subject.decide(AclOperation::CreateTokens, (ResourceType::User, "User:bob")).is_allowed);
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
