//! Tests of creating and deleting ACLs.

use expect_test::expect;
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};

use super::kit::*;
use crate::*;

fn acl(name: &str, operation: AclOperation) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation,
        permission_type: AclPermissionType::Allow,
    }
}

fn create(script: &mut Script, title: &str, first_id: u8, acls: Vec<Acl>) {
    send(script, title, Event::CreateAcls((first_id..).map(id).zip(acls).collect()));
}

fn delete(script: &mut Script, name: Option<&str>, operation: AclOperation) {
    let filter = AclFilter {
        resource_type: ResourceType::Topic,
        resource_name: name.map(str::to_owned),
        pattern_type: PatternType::Literal,
        principal: None,
        host: None,
        operation,
        permission_type: AclPermissionType::Any,
    };
    send(script, "delete", Event::DeleteAcls(vec![filter]));
}

#[test]
fn duplicate_acls_are_created_only_once() {
    let mut script = old_cluster(1, 29);
    let read = acl("t", AclOperation::Read);
    create(&mut script, "create", 1, vec![read.clone(), read.clone(), acl("u", AclOperation::Write)]);
    create(&mut script, "again", 5, vec![read.clone()]);
    delete(&mut script, Some("t"), AclOperation::Write);
    delete(&mut script, None, AclOperation::Any);
    delete(&mut script, None, AclOperation::Unknown);
    expect![[r#"
        > create
        + AccessControlEntryRecord { id: AQEBAQEBAQEBAQEBAQEBAQ, resource_type: 2, resource_name: "t", pattern_type: 3, principal: "User:alice", host: "*", operation: 3, permission_type: 3 }
        + AccessControlEntryRecord { id: AwMDAwMDAwMDAwMDAwMDAw, resource_type: 2, resource_name: "u", pattern_type: 3, principal: "User:alice", host: "*", operation: 4, permission_type: 3 }
        < Reply { to: Token(7), body: CreateAcls([Ok(()), Ok(()), Ok(())]) }
        > again
        < Reply { to: Token(7), body: CreateAcls([Ok(())]) }
        > delete
        < Reply { to: Token(7), body: DeleteAcls(Ok([Ok([])])) }
        > delete
        + RemoveAccessControlEntryRecord { id: AQEBAQEBAQEBAQEBAQEBAQ }
        + RemoveAccessControlEntryRecord { id: AwMDAwMDAwMDAwMDAwMDAw }
        < Reply { to: Token(7), body: DeleteAcls(Ok([Ok([Acl { resource_type: Topic, resource_name: "u", pattern_type: Literal, principal: "User:alice", host: "*", operation: Write, permission_type: Allow }, Acl { resource_type: Topic, resource_name: "t", pattern_type: Literal, principal: "User:alice", host: "*", operation: Read, permission_type: Allow }])])) }
        > delete
        < Reply { to: Token(7), body: DeleteAcls(Ok([Err(INVALID_REQUEST "Unknown entryFilter.")])) }
    "#]].assert_eq(&script.text());
}

#[test]
fn invalid_acls_are_rejected_without_failing_the_valid_ones() {
    let mut script = old_cluster(1, 29);
    let valid = acl("t", AclOperation::Read);
    let any = AclOperation::Any;
    create(
        &mut script,
        "create",
        1,
        vec![
            Acl { resource_type: ResourceType::Any, ..valid.clone() },
            Acl { pattern_type: PatternType::Match, ..valid.clone() },
            Acl { operation: any, ..valid.clone() },
            Acl { permission_type: AclPermissionType::Unknown, ..valid.clone() },
            Acl { resource_name: String::new(), ..valid.clone() },
            Acl { principal: "alice".to_owned(), ..valid.clone() },
            valid,
        ],
    );
    expect![[r#"
        > create
        + AccessControlEntryRecord { id: BwcHBwcHBwcHBwcHBwcHBw, resource_type: 2, resource_name: "t", pattern_type: 3, principal: "User:alice", host: "*", operation: 3, permission_type: 3 }
        < Reply { to: Token(7), body: CreateAcls([Err(INVALID_REQUEST "Invalid resourceType ANY"), Err(INVALID_REQUEST "Invalid patternType MATCH"), Err(INVALID_REQUEST "Invalid operation ANY"), Err(INVALID_REQUEST "Invalid permissionType UNKNOWN"), Err(INVALID_REQUEST "Resource name should not be empty"), Err(INVALID_REQUEST "Could not parse principal from `alice` (no colon is present separating the principal type from the principal name)"), Ok(())]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn delete_acls_is_rejected_if_overlapping_filters_make_the_response_too_large() {
    let mut script = old_cluster(1, 29);
    create(&mut script, "create", 1, vec![acl(&"t".repeat(30_000), AclOperation::Read)]);
    let all = |_| AclFilter {
        resource_type: ResourceType::Any,
        resource_name: None,
        pattern_type: PatternType::Any,
        principal: None,
        host: None,
        operation: AclOperation::Any,
        permission_type: AclPermissionType::Any,
    };
    let event = Event::DeleteAcls((0..1_000).map(all).collect());
    let step = script.shard.on_event(script.now, Request { to: Token(7), event });
    assert!(step.append.is_none());
}

#[test]
fn a_subnet_as_host_needs_its_metadata_version() {
    let from = |host: &str| Acl { host: host.to_owned(), ..acl("t", AclOperation::Read) };
    let attempt = |level| {
        let mut script = old_cluster(1, level);
        create(&mut script, "create", 1, vec![from("10.0.0.0/8"), from("10.0.0.0/33")]);
        script.text()
    };
    expect![[r#"
        > create
        < Reply { to: Token(7), body: CreateAcls([Err(UNSUPPORTED_VERSION "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher."), Err(UNSUPPORTED_VERSION "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.")]) }
        > create
        + AccessControlEntryRecord { id: AQEBAQEBAQEBAQEBAQEBAQ, resource_type: 2, resource_name: "t", pattern_type: 3, principal: "User:alice", host: "10.0.0.0/8", operation: 3, permission_type: 3 }
        < Reply { to: Token(7), body: CreateAcls([Ok(()), Err(INVALID_REQUEST "Invalid CIDR notation '10.0.0.0/33': Value [33] not in range [0,32]")]) }
    "#]].assert_eq(&(attempt(31) + &attempt(32)));
}
