//! Follows `docs/company-login.md` with Keycloak, oauth2-proxy, real clients and a browser.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use checks::cache;
use checks::need::environment::KEYCLOAK;

use super::nodes::{BY_USER_NAME, Company, PACKAGE, address_for_users, ottla_as};
use crate::compat::harness::Harness;
use crate::compat::libraries::clients::Installed;
use crate::kit::process::Process;
use crate::kit::{Stopwatch, http, jars, port};
use crate::pause;

const VERSION: &str = "26.7.3";
const START_LIMIT: Duration = Duration::from_secs(600);

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let keycloak_port = port::free()?;
    let _keycloak = start_keycloak(&folder, keycloak_port)?;
    let server = format!("http://127.0.0.1:{keycloak_port}");
    let issuer = format!("{server}/realms/company");
    let company = Company::start(&folder, &issuer, &format!("{issuer}/protocol/openid-connect/certs"), BY_USER_NAME)?;
    services(&company, &format!("{issuer}/protocol/openid-connect/token"), &folder)?;

    let address = format!("127.0.0.1:{}", port::free()?);
    let flags = format!(
        "--provider=oidc --oidc-issuer-url={issuer} --client-id=console --client-secret=secret --email-domain=* \
         --scope=openid --cookie-secret=0123456789abcdef --cookie-refresh=1s --pass-access-token --upstream=http://{} \
         --http-address={address} --cookie-secure=false --skip-provider-button --redirect-url=http://{address}/oauth2/callback",
        company.console
    );
    let proxy = KEYCLOAK.command("oauth2-proxy", &Vec::from_iter(flags.split(' ')))?;
    let proxy = Process::start(proxy, &folder.join("proxy.log"))?;
    wait_for(&proxy, &address, "/ping")?;
    let mut browser = Installed::Node("company-login").command()?;
    browser.arg(format!("http://{address}")).arg(server).args(std::env::var_os("OTTLA_SCREENSHOTS"));
    cache::run(browser, &folder)?;
    let audit = company.admin("audit pay-out")?;
    ensure!(audit.contains("User:sso-dev"), "{audit}");
    ensure!(!company.logs()?.contains(".eyJ"), "a token is in a log");
    Ok(String::new())
}

fn start_keycloak(folder: &Path, port: u16) -> Result<Process> {
    let download = cache::cached("keycloak", &[("version", VERSION)], |dir| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:unpack", "-DoutputDirectory=.", "-DmarkersDirectory=markers"]);
        maven.arg(format!("-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:zip"));
        cache::run(maven, dir).map(drop)
    })?;
    let home = download.join(format!("keycloak-{VERSION}"));
    std::fs::create_dir_all(home.join("data/import"))?;
    std::fs::write(home.join("data/import/company-realm.json"), include_str!("realm.json"))?;
    let mut command = KEYCLOAK.command("bash", &[])?;
    command.arg(home.join("bin/kc.sh")).args(["start-dev", "--import-realm", "--cache=local", "--db=dev-mem"]);
    command.args(["--http-host=127.0.0.1", &format!("--http-port={port}")]);
    command.env_remove("JAVA_HOME").env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1");
    let process = Process::start(command, &folder.join("keycloak.log"))?;
    wait_for(&process, &format!("127.0.0.1:{port}"), "/realms/company")?;
    Ok(process)
}

fn wait_for(process: &Process, address: &str, path: &str) -> Result<()> {
    while !matches!(http::request(address, "GET", path, &[]), Ok((200, _))) {
        process.ensure_running()?;
        ensure!(process.started().left_of(START_LIMIT).is_some(), "{address} does not answer: {}", process.log_tail());
        pause::until(Stopwatch::start(), Duration::from_millis(500));
    }
    Ok(())
}

/// The service `billing` is in the group. It writes with librdkafka, and reads with Java and with the tools.
fn services(company: &Company, url: &str, folder: &Path) -> Result<()> {
    let node = company.cluster.nodes()[0];
    let address = address_for_users(node);
    let common = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url={url}"
    );
    let file = folder.join("client.properties").display().to_string();
    let login =
        "sasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=billing\nsasl.oauthbearer.client.secret=secret";
    std::fs::write(&file, format!("{common}\n{login}\n"))?;
    let mut python = Installed::Python("produce_once").command()?;
    python.args([&address, &file, "pay-in", "hr-salaries"]);
    let produced = cache::run(python, folder)?;
    ensure!(
        produced.contains("pay-in: stored") && produced.contains("hr-salaries: TOPIC_AUTHORIZATION_FAILED"),
        "{produced}"
    );

    let login = format!(
        "sasl.login.callback.handler.class={PACKAGE}.OAuthBearerLoginCallbackHandler\n\
         sasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required clientId=billing clientSecret=secret;"
    );
    std::fs::write(&file, format!("{common}\n{login}\n"))?;
    let mut java = jars::ensure()?.java(128, "ERROR");
    java.arg(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}"));
    java.args(["org.apache.kafka.tools.GetOffsetShell", "--bootstrap-server", &address, "--command-config", &file]);
    let offsets = cache::run(java, folder)?;
    ensure!(offsets.trim() == "pay-in:0:1", "Java sees {offsets}");

    let options = format!("oauth.token.endpoint.uri=\"{url}\" oauth.client.id=billing oauth.client.secret=secret");
    let topics = ottla_as(node, &options, "topic list")?.ok()?;
    ensure!(topics.contains("pay-in") && !topics.contains("hr-salaries"), "{topics}");
    Ok(())
}
