//! Gives mirrors access to the controller.

use std::sync::Arc;

use client::ClientError;
use controller_server::Controllers;
use host::task::BoxFuture;
use kafka_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use mirroring::Definition;

use crate::internal_topics::controller;

pub struct MirrorLink(pub Arc<Controllers>);

fn unreachable(error: impl std::fmt::Display) -> ClientError {
    ClientError::Connection(format!("the controller: {error}"))
}

impl mirrors::Link for MirrorLink {
    fn call(
        &self,
        request: AllocateProducerIdsRequest,
    ) -> BoxFuture<'_, Result<AllocateProducerIdsResponse, ClientError>> {
        Box::pin(async { self.0.call(request).await.map_err(unreachable) })
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { controller::catch_up(&self.0).await.map_err(unreachable) })
    }

    fn until_any_mirror(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.0.until_applied(|image| Definition::names(image).next().is_some()).await) })
    }

    fn until_published<'a>(&'a self, condition: &'a (dyn Fn() -> bool + Sync)) -> BoxFuture<'a, ()> {
        Box::pin(self.0.until_published(|_| condition()))
    }
}
