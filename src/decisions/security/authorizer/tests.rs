use metadata::records::AccessControlEntryRecord;
use metadata::{Image, Record};
use model::acl::AclPermissionType::{Allow, Deny};
use model::acl::PatternType::{Literal, Prefixed};
use model::acl::ResourceType::{Group, Topic};
use model::{KafkaPrincipal, Uuid};

use super::*;

/// Returns a metadata image with one ACL per tuple. Every ACL is for the Write operation on topics. A tuple is
/// (pattern type, topic name, principal, host, permission).
fn image(acls: &[(PatternType, &str, &str, &str, AclPermissionType)]) -> Image {
    let mut image = Image::default();
    for (id, (pattern_type, name, principal, host, permission_type)) in (1..).zip(acls) {
        let acl = Acl {
            resource_type: Topic,
            resource_name: (*name).to_owned(),
            pattern_type: *pattern_type,
            principal: (*principal).to_owned(),
            host: (*host).to_owned(),
            operation: AclOperation::Write,
            permission_type: *permission_type,
        };
        image.replay(&Record::from(AccessControlEntryRecord::new(Uuid::from_bytes([id; 16]), acl)));
    }
    image
}

fn client(user: &str) -> Client {
    Client::new(&KafkaPrincipal::user(user), "10.0.0.1".to_owned())
}

#[test]
fn access_is_decided_by_super_users_then_deny_acls_then_allow_acls_then_the_default() {
    let image = image(&[
        (Literal, "orders", "User:alice", "*", Allow),
        (Prefixed, "or", "User:*", "10.0.0.1", Allow),
        (Prefixed, "order", "User:bob", "*", Deny),
        (Literal, "*", "User:carol", "*", Deny),
        (Literal, "ore", "User:dave", "*", Deny),
        (Literal, "öl", "User:dave", "*", Allow),
    ]);
    let authorizer = Authorizer::new(Some("User:root;User:CN=admin,O=x"), Some("true")).unwrap();
    let may = |user: &str, operation, name: &str| {
        authorizer.authorize(&image.acls, &client(user), operation, (Topic, name)).is_allowed()
    };
    use AclOperation::*;
    assert!(may("alice", Write, "orders"));
    assert!(may("dave", Write, "orders"), "the prefixed ACL should allow the write");
    assert!(!may("bob", Write, "orders"));
    assert!(may("bob", Write, "ora"));
    assert!(!may("carol", Write, "orders"));
    assert!(!may("dave", Write, "ore"));
    assert!(may("dave", Write, "öl") && !may("dave", Write, "ö"), "no default should apply: an ACL covers topic `*`");
    assert!(may("alice", Describe, "orders"), "Write should imply Describe");
    assert!(!may("alice", Read, "orders"));
    assert!(may("root", Delete, "orders") && may("CN=admin,O=x", Delete, "orders"));
    let rule = authorizer.authorize(&image.acls, &client("bob"), Read, (Group, "orders"));
    assert_eq!(rule, Rule::Default { is_allowed: true }, "the default should apply: no ACL covers groups");
}

#[test]
fn producers_need_write_access_to_at_least_one_topic() {
    let authorizer = Authorizer::default();
    let may = |acls: &[_]| authorizer.authorize_any(&image(acls).acls, &client("a"), AclOperation::Write, Topic);
    assert!(!may(&[]));
    assert!(may(&[(Literal, "t", "User:a", "*", Allow)]));
    assert!(!may(&[(Literal, "t", "User:b", "*", Allow)]));
    assert!(!may(&[(Literal, "t", "User:a", "*", Allow), (Literal, "t", "User:a", "*", Deny)]));
    assert!(!may(&[(Literal, "to", "User:a", "*", Allow), (Prefixed, "t", "User:*", "*", Deny)]));
    assert!(may(&[(Prefixed, "t", "User:a", "*", Allow), (Prefixed, "to", "User:a", "*", Deny)]));
    assert!(!may(&[(Literal, "*", "User:a", "*", Allow), (Literal, "*", "User:a", "10.0.0.1", Deny)]));
}

#[test]
fn the_acls_of_its_groups_count_for_a_producers_write_access() {
    let may = |groups: &UserGroups, acls: &[_]| {
        let client = client("a").in_groups(groups);
        Authorizer::default().authorize_any(&image(acls).acls, &client, AclOperation::Write, Topic)
    };
    let staff = UserGroups::from(BTreeSet::from(["staff".to_owned()]));
    let left_out = UserGroups { are_left_out: true, ..UserGroups::default() };
    let allowed = [(Literal, "t", "Group:staff", "*", Allow)];
    assert!(may(&staff, &allowed) && !may(&left_out, &allowed));
    let denied = [(Literal, "t", "User:*", "*", Allow), (Literal, "t", "Group:guests", "*", Deny)];
    assert!(may(&staff, &denied) && !may(&left_out, &denied));
}

#[test]
fn a_super_user_needs_a_principal_type() {
    let error = Authorizer::new(Some("User:a; b"), None).unwrap_err();
    assert_eq!(error, "expected a string in format principalType:principalName but got b");
}

#[test]
fn a_subnet_allows_and_denies_the_addresses_in_it() {
    let image = image(&[
        (Literal, "orders", "User:alice", "10.0.0.0/8", Allow),
        (Literal, "orders", "User:alice", "2001:db8::/32", Allow),
        (Literal, "orders", "User:*", "10.9.0.0/16", Deny),
    ]);
    for (host, expected) in
        [("10.0.0.1", true), ("2001:db8:0:0:0:0:0:1", true), ("10.9.0.1", false), ("11.0.0.1", false)]
    {
        let (authorizer, client) =
            (Authorizer::default(), Client::new(&KafkaPrincipal::user("alice"), host.to_owned()));
        let rule = authorizer.authorize(&image.acls, &client, AclOperation::Write, (Topic, "orders"));
        assert_eq!(rule.is_allowed(), expected, "{host}");
        assert_eq!(authorizer.authorize_any(&image.acls, &client, AclOperation::Write, Topic), expected, "{host}");
    }
}

#[test]
fn a_no_break_space_is_part_of_a_super_users_name() {
    let authorizer = Authorizer::new(Some(" User:root\u{a0} ;"), None).unwrap();
    let may =
        |user| authorizer.authorize(&image(&[]).acls, &client(user), AclOperation::Write, (Topic, "a")).is_allowed();
    assert_eq!(["root", "root\u{a0}"].map(may), [false, true]);
}

#[test]
fn groups_that_were_left_out_deny_and_do_not_allow() {
    let image = image(&[
        (Prefixed, "pay", "User:*", "*", Allow),
        (Literal, "payroll", "Group:guests", "*", Deny),
        (Literal, "orders", "Group:staff", "*", Allow),
    ]);
    let authorizer = Authorizer::new(Some("User:root"), None).unwrap();
    let groups = UserGroups { are_left_out: true, ..UserGroups::default() };
    let alice = client("alice").in_groups(&groups);
    let may = |name| authorizer.authorize(&image.acls, &alice, AclOperation::Write, (Topic, name)).is_allowed();
    assert_eq!(["pay-in", "payroll", "orders"].map(may), [true, false, false]);
    assert!(authorizer.denial_by_group(&image.acls, &alice).is_some());
    assert!(authorizer.denial_by_group(&image.acls, &client("root").in_groups(&groups)).is_none());
}
