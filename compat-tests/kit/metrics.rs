//! Scrapes the metrics of an Ottla node, as Prometheus does.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Result, ensure};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Finds the address of the metrics endpoint in a node's log. If there are several, returns the last.
pub fn address(log: &str) -> Option<String> {
    let (_, url) = log.rsplit_once("metrics are served on http://")?;
    Some(url.split_once('/')?.0.to_owned())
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
