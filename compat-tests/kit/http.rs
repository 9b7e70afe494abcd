//! HTTP/1.1 with the servers that a check has started.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A request or a response.
#[derive(Debug)]
pub struct Message {
    /// The first line and the headers, without the empty line. A body in chunks has a `Content-Length` instead.
    pub head: String,
    pub body: Vec<u8>,
}

impl Message {
    /// Reads a message, and no further: SeaweedFS often leaves a connection open that it should close.
    ///
    /// # Errors
    /// The message is malformed or cut off.
    pub fn read(stream: &TcpStream) -> Result<Self> {
        let reader = &mut BufReader::new(stream);
        let mut message = Self { head: line(reader)?, body: Vec::new() };
        let (mut length, mut is_chunked) = (0, false);
        loop {
            let header = line(reader)?;
            match header.to_ascii_lowercase().split_once(':') {
                None => break,
                Some(("connection", _)) => continue,
                Some(("transfer-encoding", _)) => {
                    is_chunked = true;
                    continue;
                }
                Some(("content-length", value)) => length = value.trim().parse()?,
                Some(_) => {}
            }
            message.head += &header;
        }
        message.append(reader, length)?;
        while is_chunked {
            let length = usize::from_str_radix(line(reader)?.trim(), 16)?;
            message.append(reader, length)?;
            line(reader)?;
            if length == 0 {
                message.head += &format!("Content-Length: {}\r\n", message.body.len());
                is_chunked = false;
            }
        }
        Ok(message)
    }

    fn append(&mut self, reader: &mut impl BufRead, length: usize) -> Result<()> {
        let mut bytes = vec![0; length];
        reader.read_exact(&mut bytes)?;
        self.body.append(&mut bytes);
        Ok(())
    }

    /// Returns the message as the last one of its connection.
    pub fn encode(&self) -> Vec<u8> {
        [self.head.as_bytes(), b"Connection: close\r\n\r\n", &self.body].concat()
    }

    /// Sends this request, and returns the response.
    ///
    /// # Errors
    /// The server does not respond.
    pub fn send(&self, address: &str) -> Result<Self> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(&self.encode())?;
        Self::read(&stream)
    }
}

fn line(reader: &mut impl BufRead) -> Result<String> {
    let mut line = String::new();
    ensure!(reader.read_line(&mut line)? > 0, "the HTTP message is cut off");
    Ok(line)
}

/// Sends a request without a body, and returns the status and the body of the response.
///
/// # Errors
/// The server does not respond, or not with text.
pub fn request(address: &str, method: &str, target: &str, headers: &[(&str, &str)]) -> Result<(u16, String)> {
    let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let head = format!("{method} {target} HTTP/1.1\r\nHost: {address}\r\nContent-Length: 0\r\n{headers}");
    let response = Message { head, body: Vec::new() }.send(address)?;
    let status = response.head.split(' ').nth(1).context("the response has no status")?;
    Ok((status.parse()?, String::from_utf8(response.body)?))
}
