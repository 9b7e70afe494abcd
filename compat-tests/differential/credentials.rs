//! Tests AlterUserScramCredentials and DescribeUserScramCredentials. Also tests SASL, ACL and delegation token requests
//! on a node where these features are disabled.

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, CreateDelegationTokenRequest, DeleteAclsRequest,
    DescribeDelegationTokenRequest, DescribeUserScramCredentialsRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::client::Client;

/// Credentials to delete: user and SCRAM mechanism code.
type Deletions = &'static [(&'static str, i8)];
/// Credentials to set: user, SCRAM mechanism code and iterations.
type Upsertions = &'static [(&'static str, i8, i32)];

pub fn run(client: &mut Client) -> Result<()> {
    describe(client)?;
    let changes: &[(&str, Deletions, Upsertions)] = &[
        ("no changes", &[], &[]),
        ("new users", &[], &[("alice", 1, 4_096), ("bob", 2, 16_384)]),
        ("another mechanism", &[], &[("alice", 2, 8_192)]),
        ("invalid iterations", &[], &[("carol", 1, 4_095), ("dave", 1, 16_385), ("erin", 1, -1)]),
        ("invalid users and mechanisms", &[("", 1), ("alice", 3)], &[("carol", 0, 4_096), ("dave", -1, 4_096)]),
        ("duplicate users", &[("alice", 1)], &[("alice", 1, 4_096), ("bob", 1, 4_096), ("bob", 2, 4_096)]),
        ("an invalid change before a valid one", &[("carol", 1)], &[("carol", 1, 4_096)]),
        ("deletions", &[("alice", 1), ("bob", 1), ("nobody", 1)], &[]),
    ];
    for (label, deletions, upsertions) in changes {
        let deletion = |(user, mechanism): &(&'static str, i8)| {
            ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(*mechanism)
        };
        let upsertion = |(user, mechanism, iterations): &(&'static str, i8, i32)| {
            ScramCredentialUpsertion::default()
                .with_name(text(user))
                .with_mechanism(*mechanism)
                .with_iterations(*iterations)
                .with_salt(Bytes::from_static(b"salt"))
                .with_salted_password(Bytes::from_static(b"password"))
        };
        let request = AlterUserScramCredentialsRequest::default()
            .with_deletions(deletions.iter().map(deletion).collect())
            .with_upsertions(upsertions.iter().map(upsertion).collect());
        client.send_sorted(label, 0, &request, |it| it.results.sort_by(|a, b| a.user.cmp(&b.user)))?;
        client.settle()?;
        describe(client)?;
    }
    for v in 0..=1 {
        client.send("no login needed", v, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")))?;
    }
    for v in 0..=2 {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(b"\0a\0b"));
        client.send("no login needed", v, &request)?;
    }
    let creation = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text("t"))
        .with_resource_pattern_type(3)
        .with_principal(text("User:a"))
        .with_host(text("*"))
        .with_operation(3)
        .with_permission_type(3);
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1);
    for v in 1..=3 {
        let (creations, filters) = (vec![creation.clone(), creation.clone()], vec![filter.clone()]);
        client.send("no authorizer", v, &CreateAclsRequest::default().with_creations(creations))?;
        client.send("no authorizer", v, &DeleteAclsRequest::default().with_filters(filters))?;
        client.send("no delegation tokens", v, &CreateDelegationTokenRequest::default())?;
        client.send("no delegation tokens", v, &DescribeDelegationTokenRequest::default())?;
    }
    for v in 1..=2 {
        let hmac = Bytes::from_static(b"unknown");
        let renew = RenewDelegationTokenRequest::default().with_hmac(hmac.clone());
        client.send("no delegation tokens", v, &renew)?;
        client.send("no delegation tokens", v, &ExpireDelegationTokenRequest::default().with_hmac(hmac))?;
    }
    Ok(())
}

fn describe(client: &mut Client) -> Result<()> {
    for (label, users) in [("all", None), ("nobody", Some(vec![])), ("some", Some(vec!["alice", "a", "b", "b"]))] {
        let users =
            users.map(|users| users.into_iter().map(|user| UserName::default().with_name(text(user))).collect());
        let request = DescribeUserScramCredentialsRequest::default().with_users(users);
        client.send_sorted(label, 0, &request, |it| {
            it.results.sort_by(|a, b| a.user.cmp(&b.user));
            // Sort the mechanisms too: Apache Kafka returns them in an order that varies between JVM runs.
            it.results.iter_mut().for_each(|user| user.credential_infos.sort_by_key(|info| info.mechanism));
        })?;
    }
    Ok(())
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}
