//! Runs librdkafka's SASL tests on three nodes: 0126 (OIDC), 0135 (new credentials) and 0142 (re-authentication).
//! The subtests are selected by name, because each needs a listener of its kind.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{SCRAM_CLIENT, openssl, program, with_fixtures, with_scram};
use crate::compat::Entry;
use crate::compat::harness::Harness;
use crate::kit::authorization_server::{AUDIENCE, AuthorizationServer, PACKAGE, SECRET, VALIDATOR};
use crate::kit::{Cluster, Layout, jars};

/// Subtests to run: the test's number, the prefix of the function names, and the number of expected passes.
type Parts = [(&'static str, &'static str, usize)];

const SCRAM: &Parts = &[
    ("0135", "do_test:", 2),
    ("0142", "do_test_consumer:", 1),
    ("0142", "do_test_share_consumer:", 1),
    ("0142", "do_test_producer:", 1),
    ("0142", "do_test_txn_producer:", 2),
    ("0142", "do_test_reauth_failure:", 1),
];
const UNSIGNED_TOKENS: &Parts = &[("0142", "do_test_oauthbearer:", 4)];
const OIDC: &Parts = &[("0126", "do_test_produce_consumer_with_OIDC", 19), ("0126", "do_test_OIDC", 3)];

/// The `openssl` commands that create the client's key for signing token requests (RFC 7523).
const OPENSSL: &[&str] =
    &["genrsa -out key.pem 2048", "pkcs8 -topk8 -in key.pem -out encrypted-key.pem -passout pass:secret"];

/// Returns no checks unless `--all` is given: these checks spend minutes waiting for sessions and tokens to expire.
pub fn entries() -> [Entry; 3] {
    [
        Entry::isolated("suite librdkafka logins with SCRAM", scram),
        Entry::isolated("suite librdkafka logins with unsigned tokens", unsigned_tokens),
        Entry::isolated("suite librdkafka logins with OIDC", oidc),
    ]
}

fn scram(harness: &Harness, name: &str) -> Result<String> {
    run_parts(harness, name, &with_scram(Layout::default(), 0), SCRAM_CLIENT, &[], SCRAM)
}

fn unsigned_tokens(harness: &Harness, name: &str) -> Result<String> {
    let client = "sasl.mechanism=OAUTHBEARER\nenable.sasl.oauthbearer.unsecure.jwt=true\n\
                  sasl.oauthbearer.config=principal=admin\n";
    run_parts(harness, name, &with_tokens(Layout::default()), client, &[], UNSIGNED_TOKENS)
}

fn oidc(harness: &Harness, name: &str) -> Result<String> {
    let server = AuthorizationServer::start(60)?;
    let layout = with_tokens(Layout { environment: server.environment(), ..Layout::default() })
        .with("listener.name.users.oauthbearer.sasl.server.callback.handler.class", VALIDATOR)
        .with("sasl.oauthbearer.jwks.endpoint.url", &server.keys_url())
        .with("sasl.oauthbearer.allow.unverified.issuer", "true")
        .with("sasl.oauthbearer.expected.audience", AUDIENCE);
    let client = format!(
        "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=alice\n\
         sasl.oauthbearer.client.secret={SECRET}\nsasl.oauthbearer.token.endpoint.url={}\n",
        server.token_url()
    );
    let keys = harness.folder(name)?;
    openssl(OPENSSL, &keys)?;
    let environment = [
        ("VALID_OIDC_URL", server.token_url()),
        ("INVALID_OIDC_URL", server.keys_url()),
        ("EXPIRED_TOKEN_OIDC_URL", server.expired_token_url()),
        ("OAUTHBEARER_CLIENT_PRIVATE_KEY", keys.join("key.pem").display().to_string()),
        ("OAUTHBEARER_CLIENT_PRIVATE_KEY_ENCRYPTED", keys.join("encrypted-key.pem").display().to_string()),
        ("OAUTHBEARER_CLIENT_PRIVATE_KEY_PASSWORD", "secret".to_owned()),
    ];
    run_parts(harness, name, &layout, &client, &environment, OIDC)
}

/// Adds a listener on which clients log in with OAUTHBEARER.
fn with_tokens(layout: Layout) -> Layout {
    let module = format!("{PACKAGE}.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"node\";");
    layout
        .with_listener("USERS", "SASL_PLAINTEXT", 0)
        .with("sasl.enabled.mechanisms", "OAUTHBEARER")
        .with("listener.name.users.oauthbearer.sasl.jaas.config", &module)
        // The tests use tokens that expire after half of `connections.max.reauth.ms`, so keep this value high.
        // Otherwise clients would re-authenticate more than once per second, which brokers reject.
        .with("connections.max.reauth.ms", "20000")
}

/// Starts a cluster and runs the subtests. `client` holds additional lines for the clients' configuration.
fn run_parts(
    harness: &Harness,
    name: &str,
    layout: &Layout,
    client: &str,
    environment: &[(&str, String)],
    subtests: &Parts,
) -> Result<String> {
    let folder = harness.folder(name)?;
    let (program, tests_dir) = (program()?, with_fixtures(&folder)?);
    let cluster = Cluster::start(harness.options.against, &folder, layout)?;
    let port = cluster.nodes().first().and_then(|node| node.layout().listeners.first()).context("no listener")?.port;
    let common = "security.protocol=SASL_PLAINTEXT\ntest.timeout.multiplier=2.5";
    std::fs::write(tests_dir.join("test.conf"), format!("bootstrap.servers=localhost:{port}\n{common}\n{client}"))?;
    for &(test, prefix, expected) in subtests {
        let output = Command::new(&program)
            .current_dir(&tests_dir)
            .args(["-p1", "-L"])
            .envs([("TESTS", test), ("SUBTESTS", prefix), ("TEST_KAFKA_VERSION", jars::VERSION)])
            .envs(environment.iter().cloned())
            .env_remove("CI")
            .output()?;
        let log = String::from_utf8_lossy(&output.stderr);
        let passed = log.matches(": PASS (").count();
        ensure!(output.status.success() && passed == expected, "{test} {prefix} {passed} of {expected} passed\n{log}");
    }
    cluster.end(true)?;
    Ok(format!("{} subtests passed", subtests.iter().map(|(.., expected)| expected).sum::<usize>()))
}
