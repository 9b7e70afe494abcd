//! Gives mirrors access to the controller and to the schema registry.

use std::sync::Arc;

use client::ClientError;
use controller_server::Controllers;
use host::task::BoxFuture;
use kafka_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use mirroring::Definition;

use crate::internal_topics::controller;
use crate::schema_registry::SchemaRegistry;

pub struct MirrorLink {
    pub controllers: Arc<Controllers>,
    pub registry: Option<Arc<SchemaRegistry>>,
}

fn unreachable(error: impl std::fmt::Display) -> ClientError {
    ClientError::Connection(format!("the controller: {error}"))
}

impl mirrors::Link for MirrorLink {
    fn call(
        &self,
        request: AllocateProducerIdsRequest,
    ) -> BoxFuture<'_, Result<AllocateProducerIdsResponse, ClientError>> {
        Box::pin(async { self.controllers.call(request).await.map_err(unreachable) })
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { controller::catch_up(&self.controllers).await.map_err(unreachable) })
    }

    fn until_any_mirror(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            drop(self.controllers.until_applied(|image| Definition::names(image).next().is_some()).await)
        })
    }

    fn until_published<'a>(&'a self, condition: &'a (dyn Fn() -> bool + Sync)) -> BoxFuture<'a, ()> {
        Box::pin(self.controllers.until_published(|_| condition()))
    }

    fn schema_contexts_without_room(&self) -> Vec<String> {
        self.registry.as_ref().map(|registry| registry.contexts_without_room()).unwrap_or_default()
    }
}
