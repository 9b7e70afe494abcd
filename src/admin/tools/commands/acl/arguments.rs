//! The options of `ottla acl`, modelled on Kafka's `AclCommand`.

use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, CLUSTER, PatternType, ResourceType, WILDCARD};
use sorting::Order as _;

/// The options that name resources.
#[derive(Debug, Default, clap::Args)]
pub struct ResourceArgs {
    /// A topic, or `*` for all topics. May be repeated, like the other options that take a resource name.
    #[arg(long)]
    topic: Vec<String>,
    /// A group.
    #[arg(long)]
    group: Vec<String>,
    /// The cluster.
    #[arg(long)]
    cluster: bool,
    /// A transactional id.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// A delegation token.
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// A principal as a resource, for the right to create or describe that principal's delegation tokens.
    #[arg(long, value_name = "PRINCIPAL")]
    user_principal: Vec<String>,
}

impl ResourceArgs {
    fn resources(&self) -> Vec<(ResourceType, &str)> {
        fn of(kind: ResourceType, names: &[String]) -> Vec<(ResourceType, &str)> {
            names.iter().map(|name| (kind, name.as_str())).collect()
        }
        let cluster = if self.cluster { vec![(ResourceType::Cluster, CLUSTER)] } else { Vec::new() };
        [
            of(ResourceType::Topic, &self.topic),
            of(ResourceType::Group, &self.group),
            cluster,
            of(ResourceType::TransactionalId, &self.transactional_id),
            of(ResourceType::DelegationToken, &self.delegation_token),
            of(ResourceType::User, &self.user_principal),
        ]
        .concat()
    }
}

/// The options of `ottla acl add`.
#[derive(Debug, Default, clap::Args)]
pub struct AddArgs {
    #[command(flatten)]
    resources: ResourceArgs,
    /// How resource names are matched: literal or prefixed.
    #[arg(long, value_name = "TYPE", value_parser = pattern_type)]
    resource_pattern_type: Option<PatternType>,
    /// A principal that may perform the operations, such as User:alice. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    allow_principal: Vec<String>,
    /// A principal that is denied the operations. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    deny_principal: Vec<String>,
    /// Limits --allow-principal to clients at this address, or in this subnet.
    #[arg(long, value_name = "ADDRESS")]
    allow_host: Vec<String>,
    /// Limits --deny-principal to clients at this address, or in this subnet.
    #[arg(long, value_name = "ADDRESS")]
    deny_host: Vec<String>,
    /// An operation, such as Read; the default is All. May be repeated.
    #[arg(long, value_parser = operation)]
    operation: Vec<AclOperation>,
    /// Selects the operations that a producer needs on the topics and transactional ids.
    #[arg(long, conflicts_with = "operation")]
    producer: bool,
    /// Selects the operations that a consumer needs on the topics and groups.
    #[arg(long, conflicts_with = "operation")]
    consumer: bool,
    /// With --producer: adds IdempotentWrite on the cluster, which idempotent producers need before Kafka 2.8.
    #[arg(long, requires = "producer")]
    idempotent: bool,
}

impl AddArgs {
    /// Returns the ACLs to add.
    ///
    /// # Errors
    /// A principal or resource is missing, or an operation does not apply to the resource type.
    pub fn acls(&self) -> Result<Vec<Acl>, String> {
        let principals = [
            (AclPermissionType::Allow, &self.allow_principal, &self.allow_host),
            (AclPermissionType::Deny, &self.deny_principal, &self.deny_host),
        ];
        if principals.iter().all(|(_, principals, _)| principals.is_empty()) {
            return Err("--allow-principal or --deny-principal is missing".to_owned());
        }
        let mut resources = self.resources.resources();
        if resources.is_empty() {
            return Err("specify a resource, for example with --topic".to_owned());
        }
        if self.idempotent && !self.resources.cluster {
            resources.push((ResourceType::Cluster, CLUSTER));
        }
        let any_host = [WILDCARD.to_owned()];
        let mut acls = Vec::new();
        for (resource_type, name) in resources {
            for operation in self.operations(resource_type)? {
                for (permission_type, principals, hosts) in principals {
                    let hosts = if hosts.is_empty() { &any_host[..] } else { hosts };
                    for (principal, host) in principals.iter().flat_map(|it| hosts.iter().map(move |host| (it, host))) {
                        acls.push(Acl {
                            resource_type,
                            resource_name: name.to_owned(),
                            pattern_type: match resource_type {
                                ResourceType::Cluster => PatternType::Literal,
                                _ => self.resource_pattern_type.unwrap_or(PatternType::Literal),
                            },
                            principal: principal.clone(),
                            host: host.clone(),
                            operation,
                            permission_type,
                        });
                    }
                }
            }
        }
        Ok(acls)
    }

    fn operations(&self, resource: ResourceType) -> Result<Vec<AclOperation>, String> {
        use AclOperation::*;
        if !self.producer && !self.consumer {
            let unsupported = self.operation.iter().find(|it| **it != All && !resource.operations().contains(it));
            return match unsupported {
                Some(operation) => Err(format!("{} has no operation {}", resource.name(), operation.name())),
                None if self.operation.is_empty() => Ok(vec![All]),
                None => Ok(self.operation.clone()),
            };
        }
        let mut operations = Vec::new();
        if self.producer {
            operations.extend_from_slice(match resource {
                ResourceType::Topic => &[Write, Describe, Create],
                ResourceType::TransactionalId => &[Write, Describe],
                ResourceType::Cluster if self.idempotent => &[IdempotentWrite],
                _ => &[],
            });
        }
        if self.consumer {
            operations.extend_from_slice(match resource {
                ResourceType::Topic => &[Read, Describe],
                ResourceType::Group => &[Read],
                _ => &[],
            });
        }
        operations.order();
        operations.dedup();
        Ok(operations)
    }
}

/// The options that select ACLs.
#[derive(Debug, Default, clap::Args)]
pub struct FilterArgs {
    #[command(flatten)]
    resources: ResourceArgs,
    /// Selects ACLs by pattern type: literal, prefixed, any or match.
    ///
    /// `literal` and `prefixed` select the ACLs of that type with exactly the given name, and `any` selects both types.
    /// `match` selects every ACL that applies to the resource. The default is `match` for `list`, and `literal` for
    /// `remove`.
    #[arg(long, value_name = "TYPE", value_parser = filter_pattern_type)]
    resource_pattern_type: Option<PatternType>,
    /// Only ACLs of this principal; may be repeated.
    #[arg(long, value_parser = principal)]
    principal: Vec<String>,
    /// Only ACLs for this operation.
    #[arg(long, value_parser = operation)]
    operation: Option<AclOperation>,
    /// Only ACLs with this permission type: allow or deny.
    #[arg(long, value_parser = permission_type)]
    permission: Option<AclPermissionType>,
}

impl FilterArgs {
    /// Returns true if neither a resource nor a principal is named.
    pub fn is_empty(&self) -> bool {
        self.resources.resources().is_empty() && self.principal.is_empty()
    }

    /// Returns one filter per combination of resource and principal. `default` is the pattern type for named resources
    /// if `--resource-pattern-type` is not given.
    pub fn filters(&self, default: PatternType) -> Vec<AclFilter> {
        let named = self.resources.resources().into_iter().map(|(kind, name)| (kind, Some(name.to_owned())));
        let mut resources: Vec<(ResourceType, Option<String>)> = named.collect();
        if resources.is_empty() {
            resources.push((ResourceType::Any, None));
        }
        let mut principals: Vec<Option<String>> = self.principal.iter().cloned().map(Some).collect();
        if principals.is_empty() {
            principals.push(None);
        }
        let mut filters = Vec::new();
        for (resource_type, resource_name) in resources {
            let fallback = if resource_name.is_some() { default } else { PatternType::Any };
            filters.extend(principals.iter().map(|principal| AclFilter {
                resource_type,
                resource_name: resource_name.clone(),
                pattern_type: self.resource_pattern_type.unwrap_or(fallback),
                principal: principal.clone(),
                host: None,
                operation: self.operation.unwrap_or(AclOperation::Any),
                permission_type: self.permission.unwrap_or(AclPermissionType::Any),
            }));
        }
        filters
    }
}

/// Parses an operation in any of the forms `IdempotentWrite`, `IDEMPOTENT_WRITE` and `idempotent-write`.
///
/// # Errors
/// There is no such operation.
pub fn operation(text: &str) -> Result<AclOperation, String> {
    let normalize = |text: &str| text.replace(['_', '-'], "").to_lowercase();
    let mut known = AclOperation::ALL.iter().filter(|it| it.is_concrete());
    let found = known.find(|it| normalize(it.name()) == normalize(text)).copied();
    found.ok_or_else(|| "there is no such operation; examples are Read, Write, Describe and All".to_owned())
}

fn permission_type(text: &str) -> Result<AclPermissionType, String> {
    let known = [AclPermissionType::Allow, AclPermissionType::Deny];
    known
        .into_iter()
        .find(|it| it.name().eq_ignore_ascii_case(text))
        .ok_or_else(|| "it must be allow or deny".to_owned())
}

/// Checks that a principal has the form `TYPE:NAME`.
///
/// # Errors
/// The type or the name is missing.
pub fn principal(text: &str) -> Result<String, String> {
    match text.split_once(':') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(text.to_owned()),
        _ => Err("it must be TYPE:NAME, such as User:alice".to_owned()),
    }
}

fn filter_pattern_type(text: &str) -> Result<PatternType, String> {
    let found = PatternType::ALL.iter().find(|it| **it != PatternType::Unknown && it.name().eq_ignore_ascii_case(text));
    found.copied().ok_or_else(|| "it must be literal, prefixed, match or any".to_owned())
}

/// Parses the pattern type of an ACL.
pub fn pattern_type(text: &str) -> Result<PatternType, String> {
    match filter_pattern_type(text) {
        Ok(found @ (PatternType::Literal | PatternType::Prefixed)) => Ok(found),
        _ => Err("it must be literal or prefixed".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(args: &AddArgs) -> String {
        args.acls().unwrap().iter().map(|acl| format!("{}\n", crate::queries::acl::describe(acl))).collect()
    }

    #[test]
    fn the_consumer_option_grants_read_access_to_topics_and_groups() {
        let resources =
            ResourceArgs { topic: vec!["orders".into()], group: vec!["readers".into()], ..ResourceArgs::default() };
        let allow_principal = vec!["User:alice".to_owned()];
        let args = AddArgs { resources, consumer: true, allow_principal, ..AddArgs::default() };
        let expected = "ALLOW User:alice READ on TOPIC orders (LITERAL)\n\
                        ALLOW User:alice DESCRIBE on TOPIC orders (LITERAL)\n\
                        ALLOW User:alice READ on GROUP readers (LITERAL)\n";
        assert_eq!(text(&args), expected);
    }

    #[test]
    fn operations_that_a_resource_does_not_have_are_rejected() {
        let resources = ResourceArgs { group: vec!["readers".into()], ..ResourceArgs::default() };
        let (operation, allow_principal) = (vec![AclOperation::Write], vec!["User:alice".to_owned()]);
        let args = AddArgs { resources, operation, allow_principal, ..AddArgs::default() };
        assert_eq!(args.acls(), Err("GROUP has no operation WRITE".to_owned()));
    }

    #[test]
    fn operations_are_parsed_in_all_common_forms() {
        for text in ["IdempotentWrite", "IDEMPOTENT_WRITE", "idempotent-write"] {
            assert_eq!(operation(text), Ok(AclOperation::IdempotentWrite));
        }
        assert!(operation("any").is_err());
    }
}
