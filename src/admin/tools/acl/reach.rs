//! Recognizes ACLs that can match no request. Brokers store such ACLs without complaint, as Kafka's brokers do.

use std::net::IpAddr;

use model::TopicName;
use model::acl::{Acl, PatternType, ResourceType, WILDCARD};

/// Returns a warning if an ACL matches nothing, or almost certainly does not match what it is meant to.
pub fn warning(acl: &Acl) -> Option<String> {
    let reason = of_resource(acl)
        .or_else(|| of_principal(&acl.principal))
        .or_else(|| of_host(&acl.host))
        .or_else(|| of_group(acl))?;
    Some(format!("acl {}: {reason}", super::describe(acl)))
}

fn of_resource(acl: &Acl) -> Option<String> {
    let name = acl.resource_name.as_str();
    let is_prefix = acl.pattern_type == PatternType::Prefixed;
    if name == WILDCARD && !is_prefix {
        return None;
    }
    if name.contains('*') {
        let remedy = match name.trim_end_matches('*') {
            "" => r#"for all names, use the literal name "*""#.to_owned(),
            prefix if !prefix.contains('*') => format!("use the name {prefix:?} with the pattern type prefixed"),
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

fn of_principal(principal: &str) -> Option<String> {
    let (kind, name) = principal.split_once(':')?;
    let reason = if kind != "User" && kind != "Group" {
        "it matches no client, unless a plug-in of Apache Kafka builds such principals; the usual type is exactly User"
    } else if principal != "User:*" && name.contains('*') {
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
    let is_denial = acl.permission_type == model::acl::AclPermissionType::Deny;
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
    use model::acl::{AclOperation, AclPermissionType};

    use super::*;

    #[test]
    fn only_acls_that_miss_their_aim_get_a_warning() {
        use PatternType::{Literal, Prefixed};
        use ResourceType::{Group, Topic};
        for (resource_type, name, pattern_type, principal, host, expected) in [
            (Topic, "*", Literal, "User:*", "*", None),
            (Topic, ".", Prefixed, "User:CN=a, O=b", "10.0.0.0/8", None),
            (Group, "a, b", Literal, "User:a", "0:0:0:0:0:0:0:1", None),
            (Topic, "pii-*", Literal, "User:a", "*", Some(r#"use the name "pii-""#)),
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
            match (warning(&acl), expected) {
                (Some(warning), Some(expected)) => assert!(warning.contains(expected), "{warning}"),
                (warning, expected) => assert_eq!(warning.as_deref(), expected, "{acl}"),
            }
        }
    }
}
