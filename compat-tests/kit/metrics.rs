//! Scrapes the metrics of an Ottla node, as Prometheus does.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::wait::{self, not_yet};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until a node has logged the address of its metrics endpoint, and returns that address. A node already answers
/// Kafka requests before it opens the endpoint.
///
/// # Errors
/// The log file cannot be read, or has no address after 10 seconds.
pub fn address(log_file: &Path) -> Result<String> {
    wait::until(TIMEOUT, || {
        let address = last_address(&String::from_utf8_lossy(&std::fs::read(log_file)?)).map(str::to_owned);
        address.ok_or_else(|| not_yet(format!("{} has no address of a metrics endpoint", log_file.display())))
    })
}

/// Returns the last address in a log. A node that was restarted has logged several.
fn last_address(log: &str) -> Option<&str> {
    let (_, url) = log.rsplit_once("metrics are served on http://")?;
    Some(url.split_once('/')?.0)
}

/// Returns the HTTP response to a request for `/metrics`.
///
/// # Errors
/// The node does not respond with status 200 within 10 seconds.
pub fn scrape(address: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.starts_with("HTTP/1.1 200 "), "the metrics endpoint did not return status 200: {response}");
    Ok(response)
}
