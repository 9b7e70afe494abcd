//! Fuzzes the decoding of request frames: the header parser, the length check, and the decoder of every API and
//! version. None of them may panic or allocate much memory.

use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context as Task, Poll, Waker};

use bytes::Bytes;
use kafka_protocol::protocol::Request;
use model::SecurityProtocol;
use wire::{ApiKey, ApiRequestHandler, Context, Handle, HandlerResponse, Header, ServeResult, Session, Slice, Work};

/// The broker's table of APIs, with handlers that do nothing.
#[path = "../../src/node/broker/apis.rs"]
mod apis;

pub mod node {
    /// Accepts every request and never responds: only decoding is fuzzed.
    pub struct Node;
}

use apis::{APIS, dispatch};
use node::Node;

/// An uninhabited file slice type: these handlers never respond with file data.
pub enum NoFile {}

impl Slice for NoFile {
    fn len(&self) -> usize {
        0
    }
}

impl ApiRequestHandler for Node {
    type Slice = NoFile;

    async fn run(&self, _: ApiKey, _entries: usize, work: Work<'_, Self::Slice>) -> ServeResult<Self::Slice> {
        work.await
    }
}

impl<R: Request> Handle<R> for Node {
    fn handle(&self, _: &Context, request: R) -> impl Future<Output = HandlerResponse<R::Response, NoFile>> + Send {
        drop(request);
        async { HandlerResponse::Nothing }
    }
}

pub fn check(data: &[u8]) -> bool {
    let mut frame = Bytes::copy_from_slice(data);
    let Ok(header) = Header::decode(APIS, &mut frame) else { return false };
    let session = Session::new(IpAddr::V4(Ipv4Addr::LOCALHOST), "PLAINTEXT".into(), SecurityProtocol::Plaintext);
    let served = pin!(dispatch(&Node, Context::new(header, Arc::new(session)), frame));
    // Decoding never waits, so poll once instead of starting a runtime.
    let Poll::Ready(result) = served.poll(&mut Task::from_waker(Waker::noop())) else {
        panic!("decoding did not complete in one poll");
    };
    result.is_ok()
}
