//! TLS for asynchronous HTTP clients, with the certificate rules of connections between nodes.

use std::io;
use std::sync::Arc;

use host::net::Stream;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::TlsError;
use crate::client::client_config;
use crate::settings::{JavaProperties, LoginOptions};

/// Encrypts connections to web servers.
#[derive(Clone, Debug)]
pub struct WebTls(Arc<ClientConfig>);

impl WebTls {
    /// Reads the certificates that the system trusts, or the trust store that `KAFKA_OPTS` names.
    ///
    /// # Errors
    /// No CA is trusted, or the trust store cannot be read.
    pub fn load() -> Result<Self, TlsError> {
        Ok(Self(client_config(&LoginOptions::default(), true, &JavaProperties::of_process())?))
    }

    /// Performs the handshake. Has no timeout.
    ///
    /// # Errors
    /// The handshake failed, or the certificate is not trusted for this host.
    pub async fn connect(
        &self,
        stream: Stream,
        host: &str,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(self.0.clone()).connect(name, stream.into_io()).await
    }
}
