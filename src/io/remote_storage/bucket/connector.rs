//! Gives hyper its sockets and tasks from `host`, and its TLS from `tls`.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use host::net::{SocketOptions, Stream};
use host::task::{self, BoxFuture};
use hyper::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tls::https::WebTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::OnceCell;

/// The time after which the next address of a host is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of an upload's bytes that may wait in the socket. Their progress cannot be observed there.
const MAX_UNSENT: u32 = 256 << 10;

#[derive(Clone)]
pub(super) struct Executor;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, future: F) {
        task::spawn(future);
    }
}

pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A connection, with or without TLS.
pub(super) struct Link(TokioIo<Box<dyn Socket>>);

impl Connection for Link {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl hyper::rt::Read for Link {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: hyper::rt::ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl hyper::rt::Write for Link {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    /// Without this method, hyper would copy each part of an upload into its own buffer.
    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// Opens connections. Loads the trusted certificates only at the first `https` URL, so that a system without
/// certificates can still use `http`.
#[derive(Clone, Debug, Default)]
pub(super) struct Connector(Arc<OnceCell<WebTls>>);

impl Connector {
    async fn connect(self, url: Uri) -> io::Result<Link> {
        let is_plain = url.scheme_str() == Some("http");
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let stream = open(host, url.port_u16().unwrap_or(if is_plain { 80 } else { 443 })).await?;
        stream.limit_unsent(MAX_UNSENT);
        if is_plain {
            return Ok(Link(TokioIo::new(Box::new(stream.into_io()))));
        }
        let load = || async { task::blocking(WebTls::load).await?.map_err(io::Error::other) };
        let tls = self.0.get_or_try_init(load).await?;
        Ok(Link(TokioIo::new(Box::new(tls.connect(stream, host).await?))))
    }
}

async fn open(host: &str, port: u16) -> io::Result<Stream> {
    // Let the system size the buffers. Fixed sizes would limit the throughput from a distant store.
    let options = SocketOptions { send_buffer_bytes: -1, receive_buffer_bytes: -1, ..SocketOptions::default() };
    let mut addresses = host::net::resolve(host, port).await?;
    let last = addresses.pop().ok_or(io::ErrorKind::NotFound)?;
    for address in addresses {
        if let Ok(Ok(stream)) = task::timeout(CONNECT_TIMEOUT, Stream::connect(address, options)).await {
            return Ok(stream);
        }
    }
    Stream::connect(last, options).await
}

impl tower_service::Service<Uri> for Connector {
    type Response = Link;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Link>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        Box::pin(self.clone().connect(url))
    }
}
