//! What a node with OAUTHBEARER reads from its environment, and what it shows to whom.

use std::io::{Read, Write};
use std::net::TcpStream;

use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use wire::client::encode_request;

use super::shell::Shell;
use super::startup::Setup;

const KEYS: &str = r#"{"keys": [{"kty": "oct", "kid": "a", "k": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}]}"#;
const STRIMZI: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";
const UNSIGNED: &str = "listeners=USERS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT\n\
    sasl.enabled.mechanisms=OAUTHBEARER\n\
    connection.failed.authentication.delay.ms=0\n\
    listener.name.users.oauthbearer.sasl.jaas.config=x.OAuthBearerLoginModule required;\n";
/// An unsigned token with `{"sub":"a","exp":9999999999}`.
const TOKEN: &str = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiZXhwIjo5OTk5OTk5OTk5fQ.";

fn with_keys(more: &str) -> Setup {
    let own = "listener.name.users.sasl.oauthbearer";
    let setup = Setup::new(&format!(
        "{UNSIGNED}{own}.jwks.endpoint.url=file:keys\n{own}.expected.audience=kafka\n{own}.expected.issuer=idp\n{more}"
    ));
    setup.write("keys", KEYS);
    setup
}

/// Returns what the node sends until it closes the connection.
fn send(address: &str, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(bytes).unwrap();
    let mut response = Vec::new();
    // A node that has not read everything resets the connection.
    let _ = stream.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

fn framed(text: &str) -> Vec<u8> {
    [&(text.len() as u32).to_be_bytes(), text.as_bytes()].concat()
}

fn exchange(mechanism: &'static str, message: &str) -> Vec<u8> {
    let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism.into());
    let mut bytes = encode_request(&handshake, 1, 0, "app").unwrap().to_vec();
    for message in [message, "\x01"] {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into());
        bytes.extend(encode_request(&request, 1, 0, "app").unwrap());
    }
    bytes
}

#[test]
fn no_bytes_of_a_login_reach_the_log_or_the_console() {
    // After a name of seven letters, the password starts where a request has its client id.
    let plain = format!("\0billing\0{}", "hunter2".repeat(20));
    let large_token = format!("n,,\x01auth=Bearer {}\x01\x01", "hunter2".repeat(3_000));
    // The header is {"alg":"hunter2","kid":"hunter2"}.
    let odd_header = "n,,\x01auth=Bearer eyJhbGciOiJodW50ZXIyIiwia2lkIjoiaHVudGVyMiJ9.e30.AA\x01\x01";
    let logins = [
        framed(&plain),
        framed(&large_token),
        format!("\0billing-app\0{}", "hunter2".repeat(20)).into_bytes(),
        exchange("hunter2", ""),
        exchange("OAUTHBEARER", odd_header),
        exchange("OAUTHBEARER", &format!("n,a=hunter2,\x01auth=Bearer {TOKEN}\x01\x01")),
    ];
    let open = Setup::new("ottla.console.enable=true\nottla.metrics.listener=0\nsocket.request.max.bytes=100000");
    for (setup, has_sasl) in [(with_keys(""), true), (Setup::new(UNSIGNED), true), (open, false)] {
        let node = setup.start().unwrap();
        // Without SASL, the node answers the requests of a login, and keeps the connection.
        for login in if has_sasl { &logins[..] } else { &logins[..3] } {
            send(&node.address, login);
        }
        send(&node.address, b"PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n");
        setup.wait_for_log("the PROXY protocol");
        let mut shown = setup.log();
        if has_sasl {
            assert!(shown.contains(r#"client_id="app""#), "{shown}");
        } else {
            let page = get(&setup, "/clients", "");
            assert!(page.contains("the PROXY protocol"), "{page}");
            shown += &page;
        }
        for bytes in ["unter2", "API key", "a request of"] {
            assert!(!shown.contains(bytes), "{bytes}: {shown}");
        }
    }
    let unquoted = Setup::new(&UNSIGNED.replace("required", "required password=my hunter2"));
    let log = unquoted.start().err().unwrap();
    assert!(log.contains("in JAAS config") && !log.contains("hunter2"), "{log}");
}

fn get(setup: &Setup, path: &str, headers: &str) -> String {
    setup.wait_for_log("/metrics");
    let log = setup.log();
    let address = log.split_once("metrics are served on http://").unwrap().1.split_once('/').unwrap().0;
    send(address, format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n{headers}\r\n").as_bytes())
}

#[test]
fn a_login_proxy_gets_no_metrics_from_a_shared_port() {
    let setup = with_keys("ottla.console.enable=true\nottla.metrics.listener=0\nottla.console.token.listener=USERS");
    let _node = setup.start().unwrap();
    assert!(get(&setup, "/metrics", "X-Forwarded-Access-Token: x\r\n").starts_with("HTTP/1.0 403"));
    for of_prometheus in ["", "Authorization: Bearer x\r\nX-Forwarded-For: 127.0.0.1\r\n"] {
        assert!(get(&setup, "/metrics", of_prometheus).starts_with("HTTP/1.0 200"), "{of_prometheus}");
    }
}

#[test]
fn keys_in_strimzis_variables_leave_no_listener_with_unsigned_tokens() {
    let check = |setup: &Setup| {
        let mut command = setup.command(&["check-config", "server.properties"]);
        let output = command.env("OAUTH_JWKS_ENDPOINT_URI", "file:keys").env("OAUTH_VALID_ISSUER_URI", "idp").output();
        output.map(|output| (output.status.success(), String::from_utf8(output.stdout).unwrap())).unwrap()
    };
    let (is_valid, said) = check(&Setup::new(UNSIGNED));
    assert!(!is_valid, "{said}");
    let line = said.split_once(": write ").unwrap().1;
    let (is_valid, said) = check(&Setup::new(&format!("{UNSIGNED}{line}")));
    assert!(is_valid && !said.contains("unsigned"), "{said}");
}

#[test]
fn migrate_check_fetches_the_keys() {
    let setup = with_keys("log.dirs=of-node");
    let node = Setup::new("");
    let running = node.start().unwrap();
    for (keys, is_on_node, is_ready) in
        [("<html>", false, true), (KEYS, true, true), (r#"{"keys": []}"#, true, false), ("<html>", true, false)]
    {
        if is_on_node {
            std::fs::create_dir_all(setup.dir.path().join("of-node")).unwrap();
        }
        setup.write("keys", keys);
        let arguments = ["migrate", "check", "--config", "server.properties", "-b", &running.address];
        let output = setup.command(&arguments).output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.success(), is_ready, "{said}");
        assert_eq!(said.contains("listener USERS gets no OAuth keys"), keys != KEYS, "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_and_a_tool_read_strimzis_variables_and_a_mirror_does_not() {
    let source = Setup::new(UNSIGNED);
    let node = source.start().unwrap();
    let own_login = Setup::new(&format!(
        "{UNSIGNED}inter.broker.listener.name=USERS\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         listener.name.users.oauthbearer.sasl.login.callback.handler.class={STRIMZI}"
    ));
    let shell = Shell::start(&[]).await;
    shell.write("token", TOKEN);
    let login =
        format!("sasl.login.callback.handler.class={STRIMZI}\nsasl.jaas.config=x.OAuthBearerLoginModule required;");
    shell.write("client", &format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n{login}"));
    let variable = "OAUTH_ACCESS_TOKEN_LOCATION=$PWD/token";
    let missing = "oauth.token.endpoint.uri";
    for command in [
        format!("ottla check-config {}/server.properties", own_login.dir.path().display()),
        format!("ottla topic list -b {} --command-config client", node.address),
    ] {
        shell.fails(&command, missing);
        let said = shell.ok(&format!("{variable} {command}"));
        assert!(!said.contains("in the environment"), "{said}");
    }
    shell.ok(r#"sed 's/required/& oauth.access.token.location="token"/' client > complete"#);
    let said = shell.ok(&format!("OAUTH_SCOPE=x ottla topic list -b {} --command-config complete", node.address));
    assert!(said.contains("oauth.scope has no effect"), "{said}");
    let run = "ottla run --override ottla.mirror.secret=0123456789abcdefghijklmnopqrstuv --";
    shell.fails(
        &format!("{variable} {run} ottla mirror create m --from {} --from-config client", node.address),
        missing,
    );
}
