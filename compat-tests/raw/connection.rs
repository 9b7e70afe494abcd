//! A blocking connection that sends frames and receives responses, one by one or pipelined.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, Request, StrBytes};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use wire::ApiKey;

use super::frames::CORRELATION_AT;

/// Time limit for the response to a valid request.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Longest response that is accepted.
const MAX_RESPONSE: usize = 256 << 20;

/// A connection to a broker. Responses arrive in the order of the requests.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    tls: Option<Box<ClientConnection>>,
    next: i32,
}

/// Encodes a request frame at the given API version.
///
/// # Errors
/// The request has a field that this version does not have.
pub fn frame<R: Request>(correlation_id: i32, version: i16, request: &R) -> Result<Vec<u8>> {
    let key = ApiKey::try_from(R::KEY).ok().context("the API key is unknown")?;
    let mut out = BytesMut::zeroed(4);
    RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(StrBytes::from_static_str("judge")))
        .encode(&mut out, key.request_header_version(version))?;
    request.encode(&mut out, version)?;
    let mut out = Vec::from(out);
    let length = i32::try_from(out.len() - 4)?;
    out.splice(..4, length.to_be_bytes());
    Ok(out)
}

impl Connection {
    /// Connects to a broker.
    ///
    /// # Errors
    /// The broker does not accept the connection.
    pub fn open(address: &str) -> Result<Self> {
        Self::open_with_timeout(address, TIMEOUT)
    }

    /// The same as [`Connection::open`], with the given timeout for each response.
    ///
    /// # Errors
    /// The broker does not accept the connection.
    pub fn open_with_timeout(address: &str, timeout: Duration) -> Result<Self> {
        let address = address.to_socket_addrs()?.next().context("no such address")?;
        let stream = TcpStream::connect_timeout(&address, timeout.min(Duration::from_secs(10)))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self { stream, tls: None, next: 0 })
    }

    /// Connects with TLS to a broker that has a certificate for `localhost`, issued by `authority`.
    ///
    /// # Errors
    /// The authority's file cannot be read, or the broker does not accept the connection.
    #[expect(deprecated, reason = "the node uses ring too, and the tests need no post-quantum key exchange")]
    pub fn open_with_tls(address: &str, authority: &Path) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(&std::fs::read(authority)?)?)?;
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let tls = ClientConnection::new(Arc::new(config), "localhost".try_into()?)?;
        Ok(Self { tls: Some(Box::new(tls)), ..Self::open(address)? })
    }

    /// Returns a second handle to the connection, so that one thread can send while another receives.
    ///
    /// # Errors
    /// No file descriptor is left, or the connection has TLS.
    pub fn try_clone(&self) -> Result<Self> {
        ensure!(self.tls.is_none(), "a connection with TLS cannot be cloned");
        Ok(Self { stream: self.stream.try_clone()?, tls: None, next: self.next })
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// The connection is closed, or the response is malformed.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        let bytes = frame(self.next, version, request)?;
        let mut body = self.exchange(bytes)?;
        let key = ApiKey::try_from(R::KEY).ok().context("the API key is unknown")?;
        ResponseHeader::decode(&mut body, key.response_header_version(version))?;
        let response = R::Response::decode(&mut body, version).with_context(|| format!("{key:?} v{version}"))?;
        ensure!(body.is_empty(), "{} bytes follow the response to {key:?} v{version}", body.len());
        Ok(response)
    }

    /// Sends a frame with the next correlation id and waits for its response.
    ///
    /// # Errors
    /// The connection is closed, or the response has the wrong correlation id.
    pub fn exchange(&mut self, mut frame: Vec<u8>) -> Result<Bytes> {
        let id = self.send(&mut frame)?;
        let response = self.receive()?;
        let got = response.first_chunk().map(|bytes| i32::from_be_bytes(*bytes));
        ensure!(got == Some(id), "expected correlation id {id} in the response, got {got:?}");
        Ok(response)
    }

    /// Sends a frame with the next correlation id and returns the id.
    ///
    /// # Errors
    /// The connection is closed.
    pub fn send(&mut self, frame: &mut [u8]) -> Result<i32> {
        let id = self.next;
        self.next += 1;
        if let Some(at) = frame.get_mut(CORRELATION_AT..CORRELATION_AT + 4) {
            at.copy_from_slice(&id.to_be_bytes());
        }
        self.send_unchanged(frame)?;
        Ok(id)
    }

    /// Sends a frame with the correlation id that it already has.
    ///
    /// # Errors
    /// The connection is closed.
    pub fn send_unchanged(&mut self, frame: &[u8]) -> Result<()> {
        let Some(tls) = &mut self.tls else { return self.stream.write_all(frame).context("sending") };
        let mut stream = rustls::Stream::new(&mut **tls, &mut self.stream);
        stream.write_all(frame).context("sending")?;
        stream.flush().context("sending")
    }

    /// Receives the next response, without its length prefix.
    ///
    /// # Errors
    /// The connection is closed, or no response arrives in time.
    pub fn receive(&mut self) -> Result<Bytes> {
        let mut buffer = Vec::new();
        self.receive_into(&mut buffer)?;
        Ok(Bytes::from(buffer))
    }

    /// The same as [`Connection::receive`], into a reused buffer.
    ///
    /// # Errors
    /// The same as for [`Connection::receive`].
    pub fn receive_into(&mut self, buffer: &mut Vec<u8>) -> Result<()> {
        let mut length = [0; 4];
        self.read_exact(&mut length)?;
        let length = usize::try_from(i32::from_be_bytes(length)).context("the response length is negative")?;
        if length > MAX_RESPONSE {
            bail!("a response of {length} bytes is too large");
        }
        buffer.resize(length, 0);
        self.read_exact(buffer)
    }

    fn read_exact(&mut self, buffer: &mut [u8]) -> Result<()> {
        let read = match &mut self.tls {
            Some(tls) => rustls::Stream::new(&mut **tls, &mut self.stream).read_exact(buffer),
            None => self.stream.read_exact(buffer),
        };
        read.context("receiving")
    }

    /// Closes the connection, for all clones of it.
    pub fn close(&self) {
        // Ignore the error: the connection may be closed already.
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}
