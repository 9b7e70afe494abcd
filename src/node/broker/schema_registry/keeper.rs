//! Finds a *keeper*: a broker that has kept the schemas in memory after `_schemas` lost its records.
//!
//! A broker that starts and finds the topic empty cannot tell whether the topic is new or has lost its records. In the
//! second case, it would give out the ids of the lost schemas again. So it first asks the other brokers for their
//! schemas. It does that before it answers a request from the empty topic, and before it refuses a produced record
//! whose schema it cannot find.

use std::collections::BTreeSet;

use kafka_protocol::messages::DescribeClusterRequest;
use model::{NodeId, SchemaTag};
use registry::{Record, State};
use wire::own_fields::{self, RegistryAnswer, RegistryCall};

use super::job::Failure;
use super::{STALE_AFTER, SchemaRegistry};

/// The request target that asks a broker for its highest schema ids. Only brokers may ask.
pub const TARGET: &str = "/ottla/highest-ids";
/// The start of the path with which a broker asks another whether records refer to valid schemas of a topic. The
/// topic's name follows this prefix. The body lists the schema references (`SchemaTag`) that were found in the records.
pub const VALID_TAGS_PREFIX: &str = "/ottla/valid-tags/";
/// The placeholder for the client's address in a request that a broker makes on its own behalf. If the address were
/// empty, the receiver would treat the request as coming from a tool.
const NO_CLIENT: &str = "0.0.0.0";

/// A broker that has schemas in memory.
pub struct Keeper {
    pub node: NodeId,
    /// The record that stores the highest ids of these schemas, so that the ids are not given out again.
    pub highest_ids: Record,
}

impl SchemaRegistry {
    /// Asks each unfenced broker in turn whether it has schemas. A broker that does not answer is skipped.
    pub(super) async fn find_keeper(&self) -> Option<Keeper> {
        let metadata = &self.connector.metadata;
        let mut others = metadata.with_image(|image| {
            Vec::from_iter(image.brokers.values().filter(|broker| !broker.fenced).map(|broker| broker.broker_id))
        });
        others.retain(|id| *id != metadata.id());
        for node in others {
            if let Some(answer) = self.ask(node, TARGET.to_owned(), Vec::new()).await {
                let highest_ids = Record { value: Some(answer.body.into()), ..State::default().highest_ids() };
                return Some(Keeper { node, highest_ids });
            }
        }
        None
    }

    /// Returns those of `tags` that name a schema of the topic, according to a keeper.
    pub(super) async fn ask_for_valid_tags(
        &self,
        keeper: NodeId,
        topic: &str,
        tags: &BTreeSet<SchemaTag>,
    ) -> Result<Vec<SchemaTag>, Failure> {
        let question = SchemaTag::encode_all(tags.iter().copied());
        let answer = self.ask(keeper, format!("{VALID_TAGS_PREFIX}{topic}"), question).await;
        let valid = answer.and_then(|answer| SchemaTag::decode_all(&answer.body));
        valid.ok_or_else(|| {
            Failure::unavailable(format!("it was emptied, and broker {keeper} does not tell its schemas"))
        })
    }

    /// Returns the answer of another broker, if that broker understands the question and has schemas.
    async fn ask(&self, node: NodeId, target: String, body: Vec<u8>) -> Option<RegistryAnswer> {
        let (method, address) = ("GET".to_owned(), NO_CLIENT.to_owned());
        let call = RegistryCall { method, target, body: body.into(), address, ..RegistryCall::default() };
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&call));
        let response = self.brokers.call(&self.address_of(node)?, &request, STALE_AFTER).await.ok()?;
        own_fields::get::<RegistryAnswer>(&response.unknown_tagged_fields).filter(|answer| answer.has_schemas)
    }

    /// Answers the question of [`Self::ask_for_valid_tags`].
    pub(super) async fn tell_valid_tags(&self, topic: &str, question: &[u8]) -> Result<RegistryAnswer, Failure> {
        let tags = SchemaTag::decode_all(question).ok_or_else(|| Failure::unavailable("the tags cannot be read"))?;
        let state = self.copy.loaded().unwrap_or_default().state;
        let has_schemas = state.schema_count() > 0;
        let valid = self.admitted.find_valid(state, topic.into(), tags).await?;
        let body = SchemaTag::encode_all(valid).into();
        Ok(RegistryAnswer { status: 200, body, has_schemas, ..RegistryAnswer::default() })
    }

    /// Answers the question of [`Self::find_keeper`].
    pub(super) fn tell_highest_ids(&self) -> RegistryAnswer {
        let state = self.copy.loaded().unwrap_or_default().state;
        let body = state.highest_ids().value.unwrap_or_default().into();
        RegistryAnswer { status: 200, body, has_schemas: state.schema_count() > 0, ..RegistryAnswer::default() }
    }
}
