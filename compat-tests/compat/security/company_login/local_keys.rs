//! Groups and the console, with tokens that the check signs itself.

use std::path::Path;

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kafka_protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use serde_json::{Value, json};

use super::nodes::{BY_EMAIL, Company, address_for_users, http_address, ottla_as};
use crate::compat::harness::Harness;
use crate::differential::bearer_tokens::create_key;
use crate::kit::jwt::SigningKey;
use crate::kit::{http, stopwatch};
use crate::raw::Connection;
use crate::wait::eventually;

pub const ISSUER: &str = "https://login.invalid";

/// Returns a valid token of a member of `/payments`, with some claims changed. A null removes one.
pub fn token(key: &SigningKey, changes: &Value) -> Result<String> {
    let now = i64::try_from(stopwatch::now_ms())? / 1_000;
    let mut claims = json!({
        "sub": "1", "email": "dev@example.com", "iat": now, "exp": now + 3_600, "aud": "kafka", "iss": ISSUER,
        "typ": "Bearer", "groups": ["/payments"]
    });
    if let (Some(claims), Some(changes)) = (claims.as_object_mut(), changes.as_object()) {
        claims.extend(changes.clone());
        claims.retain(|_, value| !value.is_null());
    }
    key.sign(Some("one"), &claims)
}

/// Returns tokens that nobody may take, each with a label.
pub fn bad_tokens(key: &SigningKey, folder: &Path) -> Result<Vec<(&'static str, String)>> {
    let valid = token(key, &json!({}))?;
    let claims = valid.split('.').nth(1).unwrap_or_default();
    Ok(vec![
        ("expired", token(key, &json!({"iat": 1, "exp": 2}))?),
        ("another issuer", token(key, &json!({"iss": "https://other.invalid"}))?),
        ("another audience", token(key, &json!({"aud": "wiki"}))?),
        ("another key", token(&create_key(&folder.join("other.json"))?, &json!({}))?),
        ("unsigned", format!("{}.{claims}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#))),
        ("ID", token(key, &json!({"typ": "ID"}))?),
    ])
}

pub fn log_in(connection: &mut Connection, token: &str) -> Result<()> {
    connection.call(1, &SaslHandshakeRequest::default().with_mechanism("OAUTHBEARER".into()))?;
    let message = format!("n,,\x01auth=Bearer {token}\x01\x01");
    let response = connection.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()))?;
    ensure!(response.error_code == 0 && response.auth_bytes.is_empty(), "the token is refused");
    Ok(())
}

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    if !harness.judges_ottla() {
        return Ok("Apache Kafka has no groups".to_owned());
    }
    let folder = harness.folder(name)?;
    let keys = folder.join("keys.json");
    let key = create_key(&keys)?;
    let mut company = Company::start(&folder, ISSUER, &format!("file:{}", keys.display()), BY_EMAIL)?;
    company.admin("acl add --deny-principal Group:/guests --operation All --topic *")?;
    forwarded_requests(&company, &key, &folder)?;
    reauthentication(&company, &key)?;
    console(&company, &key, &folder)?;
    let why = company.admin("acl why User:dev Read topic:pay-in --member-of /payments")?;
    ensure!(why.starts_with("allowed") && why.contains("Group:/payments"), "{why}");
    eventually("the audit log names the group", || {
        ensure!(company.logs()?.contains(r#"groups="/payments""#));
        Ok(())
    })?;
    super::denied_groups::check(&company, &key)?;
    super::rollout::check(&mut company, &token(&key, &json!({}))?, &keys)?;
    ensure!(!company.logs()?.contains(".eyJ"), "a token is in a log");
    Ok(String::new())
}

fn forwarded_requests(company: &Company, key: &SigningKey, folder: &Path) -> Result<()> {
    let file = folder.join("token");
    let options = format!("oauth.access.token.location=\"{}\"", file.display());
    for node in company.cluster.nodes() {
        for (groups, may) in
            [(json!([]), false), (json!(["/payments", "/guests"]), false), (json!(["/payments"]), true)]
        {
            std::fs::write(&file, token(key, &json!({"groups": groups}))?)?;
            let output = ottla_as(node, &options, &format!("topic create pay-{}", node.layout().node_id))?;
            let said = output.stdout + &output.stderr;
            ensure!(if may { output.status == 0 } else { said.contains("AUTHORIZATION_FAILED") }, "{groups}: {said}");
        }
    }
    Ok(())
}

fn reauthentication(company: &Company, key: &SigningKey) -> Result<()> {
    let mut connection = Connection::open(&address_for_users(company.cluster.nodes()[0]))?;
    for (groups, sees_topics) in [(json!(["/payments"]), true), (json!([]), false)] {
        log_in(&mut connection, &token(key, &json!({"groups": groups}))?)?;
        let topics = connection.call(9, &MetadataRequest::default().with_topics(None))?.topics;
        ensure!(topics.is_empty() != sees_topics, "{groups} sees {} topics", topics.len());
    }
    Ok(())
}

fn console(company: &Company, key: &SigningKey, folder: &Path) -> Result<()> {
    let get = |header: &str, value: &str| http::request(&company.console, "GET", "/topics", &[(header, value)]);
    let (status, page) = get("X-Forwarded-Access-Token", &token(key, &json!({}))?)?;
    ensure!(status == 200 && page.contains("dev@example.com") && page.contains("pay-in"), "{status}: {page}");
    ensure!(!page.contains("hr-salaries") && !page.contains(".eyJ"), "{page}");
    let oversized = ("oversized", token(key, &json!({"padding": "x".repeat(50_000)}))?);
    for (label, token) in bad_tokens(key, folder)?.into_iter().chain([oversized]) {
        let (status, page) = get("X-Forwarded-Access-Token", &token)?;
        ensure!(status == 401 && !page.contains(".eyJ"), "{label}: {status} {page}");
    }
    ensure!(get("X-Forwarded-User", "ANONYMOUS")?.0 == 401, "a bare name is trusted");
    let (_, page) = http::request(&company.console, "GET", "/metrics", &[])?;
    ensure!(!page.contains("hr-salaries"), "the console's port has the metrics");
    let metrics = http_address(company.cluster.nodes()[0], "metrics are served on")?;
    ensure!(http::request(&metrics, "GET", "/metrics", &[])?.1.contains("hr-salaries"), "Prometheus gets no metrics");
    Ok(())
}
