//! SCRAM credentials.

use bytes::Bytes;
use expect_test::expect;
use model::KafkaPrincipal;
use security::scram::SaltedPassword;

use super::kit::*;
use crate::*;

fn alter(script: &mut Script, deletions: &[(&str, i8)], upsertions: &[(&str, i8, i32)]) {
    let deletion = |(user, mechanism): &(&str, i8)| ScramDeletion { user: (*user).to_owned(), mechanism: *mechanism };
    let upsertion = |(user, mechanism, iterations): &(&str, i8, i32)| ScramUpsertion {
        user: (*user).to_owned(),
        mechanism: *mechanism,
        iterations: *iterations,
        salt: Bytes::from_static(b"salt"),
        password: SaltedPassword(Bytes::from_static(b"password")),
    };
    let request = AlterScramCredentials {
        deletions: deletions.iter().map(deletion).collect(),
        upsertions: upsertions.iter().map(upsertion).collect(),
    };
    send(script, "alter", Event::AlterScramCredentials(request));
}

#[test]
fn invalid_and_duplicate_credential_changes_are_rejected_per_user() {
    let mut script = old_cluster(1, 29);
    alter(&mut script, &[("nobody", 1)], &[("alice", 1, 4_096), ("bob", 2, 4_095), ("bob", 1, 4_096), ("", 1, 4_096)]);
    alter(&mut script, &[("alice", 1)], &[("alice", 2, 8_192), ("carol", 3, 8_192), ("dave", 1, 16_385)]);
    alter(&mut script, &[("alice", 2)], &[]);
    alter(&mut script, &[("alice", 1)], &[]);
    expect![[r#"
        > alter
        + UserScramCredentialRecord { name: "alice", mechanism: 1, salt: b"salt", stored_key: b"L\x9e\xa2\x0c&\xd8{!\xdaRh\xf1o\n[\xeb\xda\xe1w\xbc\x98\x9b\xef\x11\x99yu\xd9\xf9(:P", server_key: b"e!\x08s\x18\xb5\xff \xe0\x05v\xf8\xf5\xda\x0e2\xbc\x88E \x17\xd7\x02~\x1dK}\xc0s\x98\x18\x8e", iterations: 4096 }
        < Reply { to: Token(7), body: AlterScramCredentials([("", Err(UNACCEPTABLE_CREDENTIAL "Username must not be empty")), ("alice", Ok(())), ("bob", Err(UNACCEPTABLE_CREDENTIAL "Too few iterations")), ("nobody", Err(RESOURCE_NOT_FOUND "Attempt to delete a user credential that does not exist"))]) }
        > alter
        < Reply { to: Token(7), body: AlterScramCredentials([("alice", Err(DUPLICATE_RESOURCE "A user credential cannot be altered twice in the same request")), ("carol", Err(UNSUPPORTED_SASL_MECHANISM "Unknown SCRAM mechanism")), ("dave", Err(UNACCEPTABLE_CREDENTIAL "Too many iterations"))]) }
        > alter
        < Reply { to: Token(7), body: AlterScramCredentials([("alice", Err(RESOURCE_NOT_FOUND "Attempt to delete a user credential that does not exist"))]) }
        > alter
        + RemoveUserScramCredentialRecord { name: "alice", mechanism: 1 }
        < Reply { to: Token(7), body: AlterScramCredentials([("alice", Ok(()))]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn delegation_tokens_go_with_the_last_credential_of_their_owner() {
    let mut script = old_cluster(1, 29);
    alter(&mut script, &[], &[("alice", 1, 4_096), ("bob", 1, 4_096)]);
    for (token, owner) in [("a1", "alice"), ("a2", "alice"), ("b", "bob"), ("k", "without SCRAM")] {
        let request = CreateDelegationToken {
            token_id: token.to_owned(),
            owner: KafkaPrincipal::user(owner),
            requester: KafkaPrincipal::user("alice"),
            renewers: Vec::new(),
            max_lifetime_ms: -1,
        };
        send(&mut script, "create", Event::CreateDelegationToken(request));
    }
    // A new password, a rejected change of mechanism in one request, a rejected deletion, and a change in two requests.
    alter(&mut script, &[], &[("alice", 1, 8_192)]);
    alter(&mut script, &[("alice", 1), ("without SCRAM", 1)], &[("alice", 2, 4_096)]);
    alter(&mut script, &[], &[("alice", 2, 4_096)]);
    alter(&mut script, &[("alice", 1)], &[]);
    assert!(!script.text().contains("RemoveDelegationTokenRecord"));

    alter(&mut script, &[("alice", 2)], &[]);
    expect![[r#"
        > alter
        + RemoveDelegationTokenRecord { token_id: "a1" }
        + RemoveDelegationTokenRecord { token_id: "a2" }
        + RemoveUserScramCredentialRecord { name: "alice", mechanism: 2 }
        < Reply { to: Token(7), body: AlterScramCredentials([("alice", Ok(()))]) }
    "#]]
    .assert_eq(&script.text());
}

#[test]
fn old_metadata_versions_do_not_support_scram() {
    let mut script = old_cluster(1, 10);
    alter(&mut script, &[], &[("alice", 1, 4_096)]);
    expect![[r#"
        > alter
        < Reply { to: Token(7), body: AlterScramCredentials([("alice", Err(UNSUPPORTED_VERSION "The current metadata.version does not support SCRAM"))]) }
    "#]].assert_eq(&script.text());
}
