//! librdkafka's test 0097 of clients with trusted and untrusted certificates, in all formats. It needs a listener that
//! demands a certificate. With TLS 1.3 it fails against Apache Kafka too, because the alert comes after the handshake.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{openssl, program, states, with_fixtures};
use crate::compat::Entry;
use crate::compat::harness::Harness;
use crate::kit::cache::run;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Layout, jars};

const TEST: &str = "0097_ssl_verify";
/// librdkafka reports an unexpected error if the server's certificate arrives before its first read. So the server's key is
/// large, which takes time, and several attempts are permitted.
const ATTEMPTS: usize = 4;
const OPENSSL: &[&str] = &[
    "req -x509 -newkey rsa:2048 -nodes -keyout ca-key.pem -out ca.pem -subj /CN=authority -days 30",
    "req -newkey rsa:4096 -nodes -keyout server-key.pem -out server.csr -subj /CN=server \
     -addext subjectAltName=DNS:localhost",
    "x509 -req -in server.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -copy_extensions copy -out server.pem",
    "req -newkey rsa:2048 -nodes -keyout client-key.pem -out client.csr -subj /CN=client \
     -addext subjectAltName=DNS:localhost",
    "x509 -req -in client.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -copy_extensions copy -out client.pem",
    "pkcs12 -export -inkey client-key.pem -in client.pem -certfile ca.pem -out client.p12 -passout pass:secret",
    "x509 -in client.pem -outform der -out client.der",
    "pkey -in client-key.pem -outform der -out client-key.der",
    "x509 -in ca.pem -outform der -out ca.der",
];

pub fn entry() -> Entry {
    Entry::isolated("suite librdkafka 0097 with certificates", with_certificates)
}

fn with_certificates(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let layout = Layout::default().with("ssl.enabled.protocols", "TLSv1.2");
    let secure = SecureNode::new(&folder, layout, Login::Certificate)?;
    let here = &secure.certificates;
    openssl(OPENSSL, here)?;
    let pem = |name: &str| std::fs::read_to_string(here.join(name));
    std::fs::write(here.join("server-all.pem"), pem("server-key.pem")? + &pem("server.pem")?)?;
    let broker = secure.node.start(harness.options.against)?;
    let path = |file: &str| here.join(file).display().to_string();
    let (conf, report, tests) = (path("test.conf"), here.join("report.json"), with_fixtures(&folder)?);
    let lines = [
        ("bootstrap.servers", secure.address.clone()),
        ("security.protocol", "ssl".to_owned()),
        ("ssl.ca.location", path("ca.pem")),
        ("ssl.certificate.location", path("client.pem")),
        ("ssl.key.location", path("client-key.pem")),
        ("ssl.key.password", "secret".to_owned()),
    ];
    std::fs::write(&conf, lines.map(|(key, value)| format!("{key}={value}\n")).concat())?;
    let files = [
        ("SSL_pkcs", "client.p12"),
        ("SSL_pub_der", "client.der"),
        ("SSL_pub_pem", "client.pem"),
        ("SSL_priv_der", "client-key.der"),
        ("SSL_priv_pem", "client-key.pem"),
        ("SSL_ca_der", "ca.der"),
        ("SSL_all_cas_pem", "ca.pem"),
    ];
    let program = program()?;
    let attempt = || {
        let mut command = Command::new(&program);
        command
            .args(["-p1", "-L"])
            .envs(files.map(|(name, file)| (name, path(file))))
            .envs([("SSL_password", "secret"), ("TESTS", "0097"), ("TEST_KAFKA_VERSION", jars::VERSION)])
            .envs([("TEST_REPORT", report.as_os_str()), ("RDKAFKA_TEST_CONF", conf.as_ref())])
            .env_remove("CI");
        run(command, &tests)
    };
    let failures = (1..ATTEMPTS).take_while(|_| attempt().is_err()).count();
    if failures == ATTEMPTS - 1 {
        attempt()?;
    }
    let state = states(&report)?.remove(TEST).context("the test did not run")?;
    ensure!(state == "PASSED", "{TEST}: {state}");
    broker.stop()?;
    Ok(if failures > 0 { format!("after {failures} failures") } else { String::new() })
}
