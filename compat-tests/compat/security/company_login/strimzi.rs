//! Gives the same settings and tokens to Ottla, and to Apache Kafka with Strimzi's library.

use std::io::Write as _;
use std::net::TcpListener;
use std::process::Command;

use anyhow::{Result, ensure};
use checks::cache;
use kafka_protocol::messages::CreateDelegationTokenRequest;
use serde_json::json;

use super::local_keys::{ISSUER, bad_tokens, log_in, token};
use super::nodes::{BY_EMAIL, address_for_users, layout};
use crate::compat::harness::Harness;
use crate::differential::bearer_tokens::create_key;
use crate::kit::http::Message;
use crate::kit::{Broker, Kind, port};
use crate::raw::Connection;

const POM: &str = "<project><modelVersion>4.0.0</modelVersion>\
    <groupId>judge</groupId><artifactId>strimzi</artifactId><version>1</version><dependencies><dependency>\
    <groupId>io.strimzi</groupId><artifactId>kafka-oauth-server</artifactId><version>0.18.1</version>\
    </dependency></dependencies></project>";

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let key = create_key(&folder.join("keys.json"))?;
    let url = serve(std::fs::read(folder.join("keys.json"))?)?;
    let jars = cache::cached("strimzi-oauth", &[("pom.xml", POM)], |dir| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=."]);
        cache::run(maven, dir).map(drop)
    })?;
    let start = |kind: Kind| {
        let mut layout = layout(ISSUER, &url, BY_EMAIL).with_listener("USERS", "SASL_PLAINTEXT", port::free()?);
        layout.plug_ins = Some(jars.clone());
        Broker::start(kind, &folder.join(format!("{kind:?}")), layout.with("delegation.token.secret.key", "secret"))
    };
    let brokers = [start(Kind::Kafka)?, start(Kind::Ottla)?];
    let principals =
        |token: &str| Ok::<_, anyhow::Error>((principal(&brokers[0], token)?, principal(&brokers[1], token)?));

    let same = [
        json!({}),
        json!({"email": null, "client_id": "billing"}),
        json!({"email": "", "client_id": "billing"}),
        json!({"client_id": "billing"}),
        json!({"email": null}),
        json!({"email": 42}),
        json!({"email": "ü,=@example.com"}),
        json!({"aud": ["account", "kafka"]}),
        json!({"aud": null}),
        json!({"iss": null}),
        json!({"iss": format!("{ISSUER}/")}),
        json!({"typ": null}),
        json!({"typ": "bearer"}),
        json!({"typ": "Refresh"}),
        json!({"typ": null, "token_type": "Bearer"}),
        json!({"exp": null}),
        json!({"iat": null}),
        json!({"sub": null}),
        json!({"scope": ""}),
        json!({"padding": "x".repeat(600_000)}),
    ];
    let mut faults = Vec::new();
    for changes in &same {
        let (theirs, ours) = principals(&token(&key, changes)?)?;
        faults.extend((theirs != ours).then(|| format!("{:.80}: {theirs:?}, but {ours:?}", changes.to_string())));
    }
    for (label, token) in bad_tokens(&key, &folder)? {
        faults.extend((principals(&token)? != (None, None)).then(|| format!("{label}: it is taken")));
    }
    // The manual lists these.
    let stricter =
        [json!({"nbf": u32::MAX}), json!({"aud": "a kafka"}), json!({"email": " a"}), json!({"email": true})];
    for changes in &stricter {
        let found = principals(&token(&key, changes)?)?;
        faults.extend((!matches!(found, (Some(_), None))).then(|| format!("{changes}: {found:?}")));
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    Ok(format!("Ottla is stricter for {} tokens", stricter.len()))
}

/// Returns the name under which a token logs in. A new delegation token names it as its owner.
fn principal(broker: &Broker, token: &str) -> Result<Option<String>> {
    let mut connection = Connection::open(&address_for_users(broker.node()))?;
    if log_in(&mut connection, token).is_err() {
        return Ok(None);
    }
    let response = connection.call(2, &CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1))?;
    ensure!(response.error_code == 0, "{:?} creates no delegation token: {}", broker.kind(), response.error_code);
    Ok(Some(response.principal_name.to_string()))
}

/// Serves a document for as long as this process runs, and returns its URL.
fn serve(body: Vec<u8>) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/keys", listener.local_addr()?);
    let head = format!("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\n", body.len());
    let response = Message { head, body }.encode();
    std::thread::Builder::new().spawn(move || {
        for mut stream in listener.incoming().flatten().filter(|stream| Message::read(stream).is_ok()) {
            drop(stream.write_all(&response));
        }
    })?;
    Ok(url)
}
