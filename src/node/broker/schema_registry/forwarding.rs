//! Forwards a client's request to another broker, and answers such forwarded requests.
//!
//! A forwarded request names the client, and the receiver trusts that name. So brokers send and accept such requests
//! only on their inter-broker listener.
//!
//! During a rolling restart that changes `inter.broker.listener.name`, two brokers may disagree on which listener that
//! is. The receiver then ignores the request. If neither broker has an authorizer, the client's name does not matter,
//! so the sender repeats the request without that name, like any tool.

use client::Address;
use host::task::BoxFuture;
use kafka_protocol::messages::DescribeClusterRequest;
use model::NodeId;
use registry::Code;
use replicas::remote::Source;
use wire::Context;
use wire::own_fields::{self, IgnoredRegistryCall, RegistryAnswer, RegistryCall, TaggedFields};

use super::job::{Failure, Job};
use super::{SchemaRegistry, TIMEOUT, TOPIC, keeper};

impl SchemaRegistry {
    /// Answers a registry request from another broker, and returns the tagged fields for the response. The sender
    /// either believes that this broker leads `_schemas`, or has found the topic empty and needs the schemas that this
    /// broker may still have in memory. The caller has checked that the sender has the right ClusterAction.
    pub fn answer_broker<'a>(&'a self, call: RegistryCall, context: &'a Context) -> BoxFuture<'a, TaggedFields> {
        Box::pin(async move {
            // A broker that finds `_schemas` empty asks the others which schemas they still have in memory. These
            // questions carry no client's name, so accept them on any listener. If we ignored them, the sender would
            // conclude that no schemas were lost, and would give out their ids again.
            if call.target == keeper::TARGET {
                return own_fields::with(&self.tell_highest_ids());
            }
            if let Some(topic) = call.target.strip_prefix(keeper::VALID_TAGS_PREFIX) {
                let answer = self.tell_valid_tags(topic, &call.body).await;
                return own_fields::with(&answer.unwrap_or_else(|failure| failure.0));
            }
            let listener = self.inter_broker_listener();
            if *context.session().listener != *listener {
                return self.refuse_broker(listener);
            }
            let answered = async { self.attempt(&Job::new(call, self)?, true).await };
            own_fields::with(&answered.await.unwrap_or_else(|failure| failure.0))
        })
    }

    /// Returns the tagged fields that refuse another broker's request. `inter_broker_listener` is empty if the sender
    /// lacks ClusterAction.
    pub fn refuse_broker(&self, inter_broker_listener: String) -> TaggedFields {
        let has_authorizer = self.security.has_authorizer();
        own_fields::with(&IgnoredRegistryCall { inter_broker_listener, has_authorizer, ..Default::default() })
    }

    /// Forwards a request to the broker `node`, and returns its answer. Gives up when the topic's leader changes.
    pub(super) async fn forward(&self, job: &Job, node: NodeId, source: Source) -> Result<RegistryAnswer, Failure> {
        let address = self.address_of(node).ok_or_else(|| Failure::unavailable("it has no leader"))?;
        let role = if node == source.leader { "leads" } else { "has the schemas of" };
        let failed = |cause: &str| Code::Forwarding.with(format!("broker {node}, which {role} {TOPIC}, {cause}"));
        let response = tokio::select! {
            biased;
            response = self.call_broker(&address, &job.call) => response.map_err(|error| format!("cannot be reached: {error}")),
            () = self.copy.until_replaced(source) => Err("was replaced".to_owned()),
        };
        let fields = response.map_err(|cause| Failure::undecided(failed(&cause), job.is_repeatable()))?;
        match own_fields::get::<RegistryAnswer>(&fields) {
            Some(answer) if answer.is_retriable => Err(Failure(answer)),
            Some(answer) => Ok(answer),
            None => Err(failed(&self.why_ignored(&fields)).into()),
        }
    }

    /// Forwards a request to another broker, and returns the tagged fields of the response. If the receiver ignores the
    /// request and neither broker has an authorizer, sends it again without the client's name.
    async fn call_broker(&self, address: &Address, call: &RegistryCall) -> std::io::Result<TaggedFields> {
        let fields = self.send(address, call).await?;
        let is_answered = own_fields::is_requested::<RegistryAnswer>(&fields);
        // A receiver with an authorizer would check this broker's rights in place of the client's.
        let receiver_authorizes = own_fields::get::<IgnoredRegistryCall>(&fields).is_some_and(|it| it.has_authorizer);
        if is_answered || receiver_authorizes || self.security.has_authorizer() {
            return Ok(fields);
        }
        let RegistryCall { method, target, body, .. } = call.clone();
        self.send(address, &RegistryCall { method, target, body, ..RegistryCall::default() }).await
    }

    async fn send(&self, address: &Address, call: &RegistryCall) -> std::io::Result<TaggedFields> {
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(call));
        Ok(self.brokers.call(address, &request, TIMEOUT).await?.unknown_tagged_fields)
    }

    /// Explains a response that has no answer. The text follows the name of the broker.
    fn why_ignored(&self, fields: &TaggedFields) -> String {
        let own = self.inter_broker_listener();
        match own_fields::get::<IgnoredRegistryCall>(fields).map(|ignored| ignored.inter_broker_listener) {
            Some(theirs) if theirs.is_empty() => "does not grant this broker the right ClusterAction".to_owned(),
            Some(theirs) => format!(
                "has the inter-broker listener {theirs}, and this broker has {own}; send the request to that broker, or \
                 wait until both have the same inter.broker.listener.name"
            ),
            None => "has no schema registry".to_owned(),
        }
    }

    fn inter_broker_listener(&self) -> String {
        self.connector.metadata.config().listeners.inter_broker.to_string()
    }
}
