//! Finds a broker that has kept the schemas of an emptied topic.
//!
//! A broker that has started on an empty topic cannot tell it from a new one, and would give out its ids again. So it
//! asks the others before it answers from such a topic.

use kafka_protocol::messages::DescribeClusterRequest;
use model::NodeId;
use registry::{Record, State};
use wire::own_fields::{self, RegistryAnswer, RegistryCall};

use super::job::Job;
use super::{STALE_AFTER, SchemaRegistry};

/// The target of the question, which only brokers may ask. Earlier releases answer 404.
pub const TARGET: &str = "/ottla/highest-ids";

/// A broker that has schemas in memory.
pub struct Keeper {
    pub node: NodeId,
    /// The record that keeps their ids taken.
    pub highest_ids: Record,
}

impl SchemaRegistry {
    /// Asks each running broker in turn. One that does not answer is left out.
    pub(super) async fn find_keeper(&self, job: &Job) -> Option<Keeper> {
        let metadata = &self.connector.metadata;
        let mut others = metadata.with_image(|image| {
            Vec::from_iter(image.brokers.values().filter(|broker| !broker.fenced).map(|broker| broker.broker_id))
        });
        others.retain(|id| *id != metadata.id());
        let (method, target) = ("GET".to_owned(), TARGET.to_owned());
        let call = RegistryCall { method, target, address: job.call.address.clone(), ..RegistryCall::default() };
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&call));
        for node in others {
            let Some(address) = self.address_of(node) else { continue };
            let Ok(response) = self.brokers.call(&address, &request, STALE_AFTER).await else { continue };
            let answer: RegistryAnswer = own_fields::get(&response.unknown_tagged_fields).unwrap_or_default();
            if answer.has_schemas {
                let highest_ids = Record { value: Some(answer.body.into()), ..State::default().highest_ids() };
                return Some(Keeper { node, highest_ids });
            }
        }
        None
    }

    /// Answers the question of [`Self::find_keeper`].
    pub(super) fn tell_highest_ids(&self) -> RegistryAnswer {
        let state = self.copy.loaded().unwrap_or_default().state;
        let body = state.highest_ids().value.unwrap_or_default().into();
        RegistryAnswer { status: 200, body, has_schemas: state.schema_count() > 0, ..RegistryAnswer::default() }
    }
}
