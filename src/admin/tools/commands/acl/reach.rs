//! Recognizes ACLs that can match no request. Brokers store such ACLs without complaint, as Kafka's brokers do.
//!
//! An ALLOW that matches nothing gets a warning, since its client is refused and somebody will notice. Nobody notices a
//! DENY that matches nothing, so the commands refuse to add it.

use std::net::IpAddr;

use model::TopicName;
use model::acl::{Acl, AclPermissionType, PatternType, ResourceType, WILDCARD};

use crate::frame::escapes::shell_word;

/// Where an ACL was written. A remedy is shown in the same syntax.
#[derive(Clone, Copy)]
pub enum Syntax {
    /// The options of `ottla acl add`.
    Options,
    /// The file of `ottla apply`.
    File,
}

/// Returns why an ACL must not be added, if it is a denial that matches nothing.
pub fn refusal(acl: &Acl, syntax: Syntax) -> Option<String> {
    if acl.permission_type != AclPermissionType::Deny {
        return None;
    }
    let reason = mistake(acl, syntax)?;
    Some(format!("acl {} would deny nothing: {reason}", crate::queries::acl::describe(acl)))
}

/// Returns a warning if an ACL matches nothing, or may match less than it is meant to.
pub fn warning(acl: &Acl, syntax: Syntax) -> Option<String> {
    let reason = mistake(acl, syntax).or_else(|| of_group(acl))?;
    Some(format!("acl {}: {reason}", crate::queries::acl::describe(acl)))
}

/// Returns why an ACL matches nothing, or almost certainly does not match what it is meant to.
fn mistake(acl: &Acl, syntax: Syntax) -> Option<String> {
    of_resource(acl, syntax).or_else(|| of_principal(&acl.principal)).or_else(|| of_host(&acl.host))
}

fn of_resource(acl: &Acl, syntax: Syntax) -> Option<String> {
    let name = acl.resource_name.as_str();
    let is_prefix = acl.pattern_type == PatternType::Prefixed;
    if name == WILDCARD && !is_prefix {
        return None;
    }
    if name.contains('*') {
        let remedy = match name.trim_end_matches('*') {
            "" => r#"for all names, use the literal name "*""#.to_owned(),
            prefix if !prefix.contains('*') => format!("write {}", prefixed_form(acl.resource_type, prefix, syntax)),
            _ => "ACLs match whole names or prefixes".to_owned(),
        };
        return Some(format!("a * in a name matches only a *; {remedy}"));
    }
    // Unlike a name, a prefix may be `.` or `..`.
    let is_start_of_topic = is_prefix && TopicName::check(&format!("{name}a")).is_ok();
    if acl.resource_type == ResourceType::Topic && !is_start_of_topic && TopicName::check(name).is_err() {
        return Some("it matches nothing, because no topic can have such a name; each topic needs its own ACL".into());
    }
    if name.trim() != name {
        return Some("the name starts or ends with white space, which a client's must have too".to_owned());
    }
    None
}

/// Returns how to name all resources that start with `prefix`, such as `--topic pii- --resource-pattern-type prefixed`.
fn prefixed_form(resource_type: ResourceType, prefix: &str, syntax: Syntax) -> String {
    let key = match resource_type {
        ResourceType::User => "user_principal".to_owned(),
        other => other.name().to_lowercase(),
    };
    match syntax {
        Syntax::Options => {
            format!("--{} {} --resource-pattern-type prefixed", key.replace('_', "-"), shell_word(prefix))
        }
        Syntax::File => format!("`{key}: {prefix:?}` and `pattern: prefixed`"),
    }
}

fn of_principal(principal: &str) -> Option<String> {
    let (kind, name) = principal.split_once(':')?;
    // The subject of a wildcard certificate does have a `*`, as in `CN=*.example.com`, or `*.example.com` once mapped.
    let has_pattern = name.strip_prefix("*.").unwrap_or(name).replace("=*.", "=").contains('*');
    let reason = if kind != "User" && kind != "Group" {
        "it matches no client, unless a plug-in of Apache Kafka builds such principals; the usual type is exactly User"
    } else if principal != "User:*" && has_pattern {
        "a * in a principal matches only a *; User:* alone stands for all"
    } else if name.contains("User:") {
        "the principal is taken as one name; each principal needs its own ACL"
    } else if name.trim() != name {
        "the principal's name starts or ends with white space, which a client's must have too"
    } else {
        return None;
    };
    Some(reason.to_owned())
}

fn of_group(acl: &Acl) -> Option<String> {
    let reason = "it binds only clients whose token names the group, or says that its groups were left out: not the \
                  same person with a password, an earlier delegation token, or a token without groups";
    let is_denial = acl.permission_type == AclPermissionType::Deny;
    (is_denial && acl.principal.starts_with("Group:")).then(|| reason.to_owned())
}

/// Returns a warning if the host of an ACL can match no client. Brokers compare the host, as text, with the client's
/// address in the form that Java prints. A subnet needs no check here, because the brokers validate it.
fn of_host(host: &str) -> Option<String> {
    if host == WILDCARD || host.contains('/') {
        return None;
    }
    let without_zone = host.split_once('%').map_or(host, |(address, _)| address);
    let address = without_zone.parse::<IpAddr>().ok().filter(|address| !address.is_unspecified());
    let Some(address) = address else {
        return Some(r#"it matches no client, because the host must be a client's IP address, a subnet or "*""#.into());
    };
    let expected = match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
    };
    if expected == without_zone {
        return None;
    }
    Some(format!("it matches no client, because hosts are compared as text; write {expected}"))
}

#[cfg(test)]
mod tests {
    use model::acl::AclOperation;

    use super::*;

    #[test]
    fn an_acl_that_misses_its_aim_gets_a_warning_and_is_refused_if_it_denies() {
        use PatternType::{Literal, Prefixed};
        use ResourceType::{Group, Topic};
        for (resource_type, name, pattern_type, principal, host, expected) in [
            (Topic, "*", Literal, "User:*", "*", None),
            (Topic, ".", Prefixed, "User:CN=a, O=b", "10.0.0.0/8", None),
            (Group, "a, b", Literal, "User:a", "0:0:0:0:0:0:0:1", None),
            (Topic, "pii-*", Literal, "User:a", "*", Some("write --topic pii- --resource-pattern-type prefixed")),
            (Topic, "pii-*", Literal, "Group:a", "*", Some("write --topic pii- ")),
            (ResourceType::TransactionalId, "a *", Literal, "User:a", "*", Some("write --transactional-id 'a ' ")),
            (Topic, "a", Literal, "Group:a", "*", None),
            (Topic, "a", Literal, "User:CN=*.example.com,O=a", "*", None),
            (Topic, "a", Literal, "User:*.example.com", "*", None),
            (Topic, "a", Literal, "User:CN=*,O=a", "*", Some("User:* alone")),
            (Group, "*", Prefixed, "User:a", "*", Some("literal name")),
            (Topic, "a,b", Literal, "User:a", "*", Some("no topic can")),
            (Group, "a ", Literal, "User:a", "*", Some("white space")),
            (Topic, "a", Literal, "user:a", "*", Some("exactly User")),
            (Topic, "a", Literal, "User:team-*", "*", Some("User:* alone")),
            (Topic, "a", Literal, "User:a,User:b", "*", Some("one name")),
            (Topic, "a", Literal, "User:a", "localhost", Some("IP address")),
            (Topic, "a", Literal, "User:a", "0.0.0.0", Some("IP address")),
            (Topic, "a", Literal, "User:a", "::1", Some("write 0:0:0:0:0:0:0:1")),
        ] {
            let acl = Acl {
                resource_type,
                resource_name: name.to_owned(),
                pattern_type,
                principal: principal.to_owned(),
                host: host.to_owned(),
                operation: AclOperation::Read,
                permission_type: AclPermissionType::Deny,
            };
            let allowing = Acl { permission_type: AclPermissionType::Allow, ..acl.clone() };
            assert_eq!(refusal(&allowing, Syntax::Options), None);
            for said in [refusal(&acl, Syntax::Options), warning(&allowing, Syntax::Options)] {
                match (said, expected) {
                    (Some(said), Some(expected)) => assert!(said.contains(expected), "{said}"),
                    (said, expected) => assert_eq!(said.as_deref(), expected, "{acl}"),
                }
            }
        }
    }
}
