//! TLS for ureq, with the stores and the certificate rules of connections between nodes.

use std::fmt;
use std::io::{self, Read, Write};

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use ureq::config::Config;
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, LazyBuffers, NextTimeout, TcpConnector, Transport,
    TransportAdapter,
};
use ureq::{Agent, Error};

use super::resolver::HostResolver;
use crate::client::client_config;
use crate::settings::{JavaProperties, LoginOptions};

/// Returns an agent that reads the stores for each connection, so that renewed files take effect at once.
pub(super) fn agent(config: Config, options: LoginOptions, java: JavaProperties) -> Agent {
    let sockets = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
    Agent::with_parts(config, sockets.chain(Encrypting { options, java }), HostResolver::default())
}

struct Encrypting {
    options: LoginOptions,
    java: JavaProperties,
}

struct Encrypted {
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    plaintext: LazyBuffers,
}

fn invalid(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl<Socket: Transport> Connector<Socket> for Encrypting {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails<'_>, socket: Option<Socket>) -> Result<Option<Self::Out>, Error> {
        let Some(socket) = socket else { return Ok(None) };
        if !details.needs_tls() {
            return Ok(Some(socket.boxed()));
        }
        let host = details.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        // Java verifies the host name of a web server whatever `ssl.endpoint.identification.algorithm` says.
        let config = client_config(&self.options, true, &self.java).map_err(invalid)?;
        let socket = TransportAdapter::new(socket.boxed(), details.current_time.clone());
        let mut stream = StreamOwned::new(ClientConnection::new(config, name).map_err(invalid)?, socket);
        stream.sock.set_timeout(details.timeout);
        stream.conn.complete_io(&mut stream.sock)?;
        let plaintext = LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        Ok(Some(Box::new(Encrypted { stream, plaintext })))
    }
}

impl Transport for Encrypted {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.plaintext
    }

    fn transmit_output(&mut self, len: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.stream.sock.set_timeout(timeout);
        Ok(self.stream.write_all(&self.plaintext.output()[..len])?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.stream.sock.set_timeout(timeout);
        let len = self.stream.read(self.plaintext.input_append_buf())?;
        self.plaintext.input_appended(len);
        Ok(len != 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl fmt::Debug for Encrypting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Encrypting({:?})", self.options)
    }
}

impl fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Encrypted({:?})", self.stream.sock.inner())
    }
}
