//! Gives mirrors access to the controller and to the schema registry.

use std::sync::Arc;

use client::ClientError;
use controller_server::Controllers;
use host::task::BoxFuture;
use kafka_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use mirroring::Definition;
use registry::Subject;
use replicas::{MetadataCache, ReplicaManager};

use crate::internal_topics::controller;
use crate::peers::Connector;
use crate::schema_registry::{SchemaRegistry, SchemasCopy};

pub struct MirrorLink {
    controllers: Arc<Controllers>,
    metadata: Arc<MetadataCache>,
    registry: Option<Arc<SchemaRegistry>>,
    schemas: Arc<SchemasCopy>,
}

impl MirrorLink {
    pub fn new(connector: &Connector, replicas: &ReplicaManager, registry: Option<Arc<SchemaRegistry>>) -> Self {
        let schemas = match &registry {
            Some(registry) => registry.schemas(),
            // Another broker may serve the registry. This copy stays empty unless a mirror asks for the subjects.
            None => Arc::new(SchemasCopy::new(connector, replicas.partitions.clone())),
        };
        Self { controllers: connector.controllers.clone(), metadata: connector.metadata.clone(), registry, schemas }
    }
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

    fn runs_registry(&self) -> bool {
        self.registry.is_some() || self.metadata.with_image(::controller::broker_with_registry).is_some()
    }

    fn schema_subjects(&self) -> BoxFuture<'_, Result<Vec<String>, ClientError>> {
        Box::pin(async {
            let view = self.schemas.current().await.map_err(|failure| ClientError::Connection(failure.message()))?;
            Ok(view.state.subjects(Subject::default()).map(|subject| subject.as_str().to_owned()).collect())
        })
    }
}
