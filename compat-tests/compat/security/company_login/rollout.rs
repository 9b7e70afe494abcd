//! A rolling restart stops at a broker that comes back without keys.

use std::path::Path;

use anyhow::{Result, ensure};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};

use super::local_keys::log_in;
use super::nodes::{Company, address_for_users, http_address};
use crate::kit::{http, programs};
use crate::raw::Connection;
use crate::wait::eventually;

pub fn check(company: &mut Company, token: &str, keys: &Path) -> Result<()> {
    let ids = company.cluster.ids();
    let first = ids[0];
    let next = ids[1];
    let moved = keys.with_extension("moved");
    std::fs::rename(keys, &moved)?;
    company.cluster.stop(first)?;
    company.cluster.start_again(first)?;
    let node = company.cluster.broker(first)?.node();
    let answers = |path: &str, expected: &str| {
        eventually(path, || {
            let (_, page) = http::request(&http_address(node, "metrics are served on")?, "GET", path, &[])?;
            ensure!(page.trim() == expected, "{page}");
            Ok(())
        })
    };
    answers("/ready", "ready")?;
    answers("/healthy", "healthy")?;
    answers("/ready?reached=true", "a listener has no OAuth keys yet")?;
    fails(company, &["cluster", "health"], "has no OAuth keys for the listener USERS")?;
    fails(company, &["broker", "can-stop", &next.to_string()], &format!("broker {first}: has no OAuth keys"))?;
    eventually("the broker itself may stop", || company.admin(&format!("broker can-stop {first}")))?;

    let mut connection = Connection::open(&address_for_users(node))?;
    connection.call(1, &SaslHandshakeRequest::default().with_mechanism("OAUTHBEARER".into()))?;
    let login =
        SaslAuthenticateRequest::default().with_auth_bytes(format!("n,,\x01auth=Bearer {token}\x01\x01").into());
    ensure!(connection.call(2, &login).is_err(), "the login gets a response, which clients take as final");
    let registry = http_address(node, "the schema registry is served on")?;
    let (status, page) =
        http::request(&registry, "GET", "/subjects", &[("Authorization", &format!("Bearer {token}"))])?;
    ensure!(status == 500 && page.contains("no OAuth keys"), "{status}: {page}");

    std::fs::rename(&moved, keys)?;
    answers("/ready?reached=true", "ready")?;
    eventually("the next broker may stop", || company.admin(&format!("broker can-stop {next}")))?;
    log_in(&mut Connection::open(&address_for_users(node))?, token)
}

fn fails(company: &Company, words: &[&str], reason: &str) -> Result<()> {
    eventually(reason, || {
        let output = programs::ottla(&[words, &["-b", &company.cluster.addresses()]].concat(), b"")?;
        ensure!(output.status != 0 && output.stdout.contains(reason), "{}{}", output.stdout, output.stderr);
        Ok(())
    })
}
