//! Delegation tokens.

use expect_test::expect;
use model::KafkaPrincipal;

use super::kit::*;
use crate::*;

fn user(name: &str) -> KafkaPrincipal {
    KafkaPrincipal::user(name)
}

fn change(token: Option<&str>, requester: &str, period_ms: i64) -> ChangeDelegationToken {
    ChangeDelegationToken { token_id: token.map(str::to_owned), requester: user(requester), period_ms }
}

#[test]
fn only_the_owner_or_a_renewer_can_renew_or_expire_a_token() {
    let mut script =
        cluster_with(1, "delegation.token.max.lifetime.ms=100000\ndelegation.token.expiry.time.ms=10000\n");
    for (token, max_lifetime_ms) in [("long", -1), ("short", 5_000)] {
        let request = CreateDelegationToken {
            token_id: token.to_owned(),
            owner: user("alice"),
            requester: user("admin"),
            renewers: vec![user("bob")],
            max_lifetime_ms,
        };
        send(&mut script, "create", Event::CreateDelegationToken(request));
    }
    let renew = |script: &mut Script, request| send(script, "renew", Event::RenewDelegationToken(request));
    renew(&mut script, change(Some("long"), "bob", 50_000));
    renew(&mut script, change(Some("short"), "alice", -1));
    renew(&mut script, change(Some("long"), "admin", 1));
    renew(&mut script, change(None, "alice", 1));
    let expire = |script: &mut Script, request| send(script, "expire", Event::ExpireDelegationToken(request));
    expire(&mut script, change(Some("long"), "alice", 90_000));
    expire(&mut script, change(Some("long"), "carol", -1));
    script.now.0 += 7_000;
    renew(&mut script, change(Some("short"), "alice", 1));
    expire(&mut script, change(Some("short"), "alice", 1));
    expire(&mut script, change(Some("long"), "alice", -1));
    expire(&mut script, change(Some("long"), "alice", -1));
    expect![[r#"
        > create
        + DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 100000, expiration_timestamp: 10000, token_id: "long" }
        < Reply { to: Token(7), body: DelegationToken(Ok(DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 100000, expiration_timestamp: 10000, token_id: "long" })) }
        > create
        + DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 5000, expiration_timestamp: 5000, token_id: "short" }
        < Reply { to: Token(7), body: DelegationToken(Ok(DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 5000, expiration_timestamp: 5000, token_id: "short" })) }
        > renew
        + DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 100000, expiration_timestamp: 10000, token_id: "long" }
        < Reply { to: Token(7), body: DelegationTokenExpiration(Ok(10000)) }
        > renew
        + DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 5000, expiration_timestamp: 5000, token_id: "short" }
        < Reply { to: Token(7), body: DelegationTokenExpiration(Ok(5000)) }
        > renew
        < Reply { to: Token(7), body: DelegationTokenExpiration(Err(DELEGATION_TOKEN_OWNER_MISMATCH)) }
        > renew
        < Reply { to: Token(7), body: DelegationTokenExpiration(Err(DELEGATION_TOKEN_NOT_FOUND)) }
        > expire
        + DelegationTokenRecord { owner: "User:alice", requester: "User:admin", renewers: ["User:bob"], max_timestamp: 100000, expiration_timestamp: 90000, token_id: "long" }
        < Reply { to: Token(7), body: DelegationTokenExpiration(Ok(90000)) }
        > expire
        < Reply { to: Token(7), body: DelegationTokenExpiration(Err(DELEGATION_TOKEN_OWNER_MISMATCH)) }
        > renew
        < Reply { to: Token(7), body: DelegationTokenExpiration(Err(DELEGATION_TOKEN_EXPIRED)) }
        > expire
        < Reply { to: Token(7), body: DelegationTokenExpiration(Err(DELEGATION_TOKEN_EXPIRED)) }
        > expire
        + RemoveDelegationTokenRecord { token_id: "long" }
        < Reply { to: Token(7), body: DelegationTokenExpiration(Ok(7000)) }
        > expire
        < Reply { to: Token(7), body: DelegationTokenExpiration(Err(DELEGATION_TOKEN_NOT_FOUND)) }
    "#]].assert_eq(&script.text());
}

#[test]
fn expired_tokens_are_removed() {
    let mut script = cluster_with(1, "delegation.token.expiry.check.interval.ms=3000\n");
    let request = CreateDelegationToken {
        token_id: "token".to_owned(),
        owner: user("alice"),
        requester: user("alice"),
        renewers: Vec::new(),
        max_lifetime_ms: 1_000,
    };
    send(&mut script, "create", Event::CreateDelegationToken(request));
    script.text(); // Discard the transcript so far.
    pass_seconds(&mut script, 7, &[1]);
    expect![[r#"
        tick
        + RemoveDelegationTokenRecord { token_id: "token" }
    "#]]
    .assert_eq(&written_records(&mut script));
}
