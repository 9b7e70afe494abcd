//! Tests the lifecycle of a delegation token with Kafka's tools. A user who has logged in with a password creates the
//! token, which is then used for logins until it expires.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::Entry;
use super::harness::Harness;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Layout, Output, Stopwatch, programs};

/// Time limit for a change to be seen by all brokers.
const TIMEOUT: Duration = Duration::from_secs(10);

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("delegation tokens", run)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let layout = Layout::default().with("delegation.token.secret.key", "secret");
    let secure = SecureNode::new(&folder, layout, Login::Password)?;
    let broker = secure.node.start(harness.options.against)?;
    let run = |main: &str, login: &Path, args: &[&str]| -> Result<Output> {
        let login = login.display().to_string();
        let common = ["--bootstrap-server", &secure.address, "--command-config", &login];
        harness.tools.run(&format!("org.apache.kafka.tools.{main}"), &[&common[..], args].concat())
    };
    let token_command = |login: &Path, args: &[&str]| run("DelegationTokenCommand", login, args);
    let alice = write_login(&secure, "PLAIN", "plain.Plain", "username=\"alice\" password=\"secret\"")?;

    let create = ["--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob"];
    let created = token_command(&alice, &create)?.ok()?;
    let row = created.lines().find(|line| line.contains("User:alice"));
    let row = row.with_context(|| format!("the tool printed no token\n{created}"))?;
    let mut words = row.split_whitespace();
    let (id, hmac) = words.next().zip(words.next()).context("the token's row lacks the id or the HMAC")?;

    let credentials = format!("username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\"");
    let token_login = write_login(&secure, "SCRAM-SHA-512", "scram.Scram", &credentials)?;
    run("TopicCommand", &token_login, &["--create", "--topic", "by-token"])?.ok()?;
    let refused = token_command(&token_login, &create)?;
    let reason = "Delegation Token requests are not allowed";
    ensure!(
        refused.status != 0 && refused.stderr.contains(reason),
        "creating a token with a token login did not fail with the expected error: {refused:?}"
    );

    token_command(&alice, &["--renew", "--renew-time-period", "3600000", "--hmac", hmac])?.ok()?;
    run("TopicCommand", &token_login, &["--describe", "--topic", "by-token"])?.ok()?;
    token_command(&alice, &["--expire", "--expiry-time-period", "-1", "--hmac", hmac])?.ok()?;
    let refused = run("TopicCommand", &token_login, &["--list"])?;
    let reason = "SaslAuthenticationException";
    ensure!(
        refused.status != 0 && refused.stderr.contains(reason),
        "no login error for the expired token: {refused:?}"
    );
    let described = token_command(&alice, &["--describe", "--owner-principal", "User:alice"])?.ok()?;
    ensure!(!described.contains(id), "the expired token is still listed\n{described}");
    run_ottla(&secure.address, &alice)?;
    broker.stop()?;
    Ok(String::new())
}

/// Creates, lists, renews and expires a token with `ottla token`.
fn run_ottla(address: &str, login: &Path) -> Result<()> {
    let login = login.display().to_string();
    let ottla = |args: &[&str]| {
        let common = ["--json", "--bootstrap-server", address, "--command-config", &login];
        programs::ottla(&[&["token"], args, &common].concat(), b"")?.ok()
    };
    let created = ottla(&["create", "--renewer-principal", "User:bob"])?;
    let hmac = created.split("\"hmac\":\"").nth(1).and_then(|rest| rest.split('"').next());
    let hmac = hmac.with_context(|| format!("no HMAC in {created}"))?;
    // Apache Kafka's brokers learn of a token a moment after the controller does, so poll the token list.
    let wait_until = |is_listed: bool| -> Result<()> {
        let since = Stopwatch::start();
        while ottla(&["list"])?.contains("User:bob") != is_listed {
            ensure!(since.left_of(TIMEOUT).is_some(), "timed out waiting for a change (token listed: {})", !is_listed);
        }
        Ok(())
    };
    wait_until(true)?;
    ottla(&["renew", hmac])?;
    ottla(&["expire", hmac])?;
    wait_until(false)
}

/// Writes the properties of a client that logs in with this mechanism.
fn write_login(secure: &SecureNode, mechanism: &str, module: &str, credentials: &str) -> Result<PathBuf> {
    let path = secure.certificates.join(format!("{mechanism}.properties"));
    let text = format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config=org.apache.kafka.common.security.{module}LoginModule required {credentials};\n",
        secure.certificates.join("ca.pem").display()
    );
    std::fs::write(&path, text)?;
    Ok(path)
}
