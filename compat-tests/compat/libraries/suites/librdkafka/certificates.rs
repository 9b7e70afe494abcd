//! librdkafka's test 0097, in which clients use trusted and untrusted certificates in all formats. It needs a listener
//! that requires a client certificate. The listener is limited to TLS 1.2: with TLS 1.3 the test fails even against
//! Apache Kafka, because the alert that rejects a certificate arrives after the handshake.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;
use std::{io, thread};

use anyhow::{Context, Result, ensure};

use super::{openssl, program, states, with_fixtures};
use crate::compat::Entry;
use crate::compat::harness::Harness;
use crate::kit::cache::run;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Layout, Stopwatch, jars};
use crate::pause;

const TEST: &str = "0097_ssl_verify";
/// Delay of each TLS handshake with the bootstrap server. Without it, on a busy machine, the server's certificate may
/// arrive before the client's first read. librdkafka then reports a different error than the test expects.
const HANDSHAKE_DELAY: Duration = Duration::from_millis(250);
const OPENSSL: &[&str] = &[
    "req -x509 -newkey rsa:2048 -nodes -keyout ca-key.pem -out ca.pem -subj /CN=authority -days 30",
    "req -newkey rsa:2048 -nodes -keyout server-key.pem -out server.csr -subj /CN=server \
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
    let cert_dir = &secure.certificates;
    openssl(OPENSSL, cert_dir)?;
    let pem = |name: &str| std::fs::read_to_string(cert_dir.join(name));
    std::fs::write(cert_dir.join("server-all.pem"), pem("server-key.pem")? + &pem("server.pem")?)?;
    let broker = secure.node.start(harness.options.against)?;
    let path = |file: &str| cert_dir.join(file).display().to_string();
    let (conf, report, tests_dir) = (path("test.conf"), cert_dir.join("report.json"), with_fixtures(&folder)?);
    let lines = [
        ("bootstrap.servers", delaying_proxy(secure.address.clone())?),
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
    let mut command = Command::new(program()?);
    command
        .args(["-p1", "-L"])
        .envs(files.map(|(name, file)| (name, path(file))))
        .envs([("SSL_password", "secret"), ("TESTS", "0097"), ("TEST_KAFKA_VERSION", jars::VERSION)])
        .envs([("TEST_REPORT", report.as_os_str()), ("RDKAFKA_TEST_CONF", conf.as_ref())])
        .env_remove("CI");
    run(command, &tests_dir)?;
    let state = states(&report)?.remove(TEST).context("the test did not run")?;
    ensure!(state == "PASSED", "{TEST}: {state}");
    broker.stop()?;
    Ok(String::new())
}

/// Starts a proxy that connects each client to the broker after [`HANDSHAKE_DELAY`]. Returns its address.
fn delaying_proxy(broker: String) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = format!("localhost:{}", listener.local_addr()?.port());
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let broker = broker.clone();
            thread::spawn(move || forward(&client, &broker));
        }
    });
    Ok(address)
}

fn forward(client: &TcpStream, broker: &str) -> io::Result<()> {
    // Wait for the ClientHello before starting the delay.
    client.peek(&mut [0])?;
    pause::until(Stopwatch::start(), HANDSHAKE_DELAY);
    let broker = TcpStream::connect(broker)?;
    let copy =
        |mut from: &TcpStream, mut to: &TcpStream| io::copy(&mut from, &mut to).and(to.shutdown(Shutdown::Write));
    thread::scope(|scope| {
        scope.spawn(|| copy(client, &broker));
        copy(&broker, client)
    })
}
