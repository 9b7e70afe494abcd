//! Creates the internal topics of streams groups, in the name of the client whose heartbeat found them missing
//! (`AutoTopicCreationManager.createStreamsInternalTopics`).
//!
//! The heartbeat does not wait for the creation. A failure is remembered for a while, and during that time later
//! heartbeats report it instead of trying again.

use std::collections::BTreeMap;
use std::sync::Arc;

use controller_server::Controllers;
use groups::streams::InternalTopic;
use host::clock::{Instant, monotonic};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use model::{ErrorCode, TopicName};
use parking_lot::Mutex;
use requests::text::{text, topic_name};
use sorting::Collect as _;
use wire::Context;

/// The maximum number of topics that are being created or have recently failed. Further topics wait for a later
/// heartbeat.
const MAX_ATTEMPTS: usize = 10_000;
/// The longest reason that is remembered, in bytes. A reason can quote the topic's configuration.
const MAX_REASON: usize = 500;

/// The recent attempts to create internal topics.
#[derive(Default)]
pub struct StreamsTopics(Mutex<BTreeMap<TopicName, Attempt>>);

enum Attempt {
    Running,
    Failed { reason: String, until: Instant },
}

/// How long a creation may take, and how long its failure is remembered, in milliseconds.
#[derive(Clone, Copy)]
pub struct Patience {
    pub timeout_ms: i32,
    pub backoff_ms: i32,
}

impl StreamsTopics {
    /// Starts to create those `topics` for which there is no recent attempt. Returns the recent failures among them.
    pub fn create(
        self: &Arc<Self>,
        controllers: &Arc<Controllers>,
        client: &Context,
        topics: Vec<InternalTopic>,
        patience: Patience,
    ) -> Vec<(TopicName, String)> {
        let (mut failures, mut new, now) = (Vec::new(), Vec::new(), monotonic());
        let mut attempts = self.0.lock();
        attempts.retain(|_, attempt| !matches!(attempt, Attempt::Failed { until, .. } if *until <= now));
        for topic in topics {
            match attempts.get(&topic.name) {
                Some(Attempt::Failed { reason, .. }) => failures.push((topic.name, reason.clone())),
                None if attempts.len() < MAX_ATTEMPTS => {
                    attempts.insert(topic.name.clone(), Attempt::Running);
                    new.push(topic);
                }
                Some(Attempt::Running) | None => {}
            }
        }
        drop(attempts);
        if !new.is_empty() {
            host::task::spawn(self.clone().attempt(controllers.clone(), client.clone(), new, patience));
        }
        failures
    }

    async fn attempt(
        self: Arc<Self>,
        controllers: Arc<Controllers>,
        client: Context,
        topics: Vec<InternalTopic>,
        patience: Patience,
    ) {
        let after = |ms: i32| monotonic().plus_ms(ms.unsigned_abs().into());
        let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
        let request = CreateTopicsRequest::default()
            .with_topics(topics.into_iter().map(creatable).collect())
            .with_timeout_ms(patience.timeout_ms);
        let response = host::task::timeout_at(after(patience.timeout_ms), controllers.call_for(&client, request)).await;
        let mut reasons = match response.ok().flatten() {
            Some(response) => reasons(response),
            None => names.iter().map(|name| (name.clone(), "The controller did not respond.".to_owned())).collect_map(),
        };
        let (until, mut attempts) = (after(patience.backoff_ms), self.0.lock());
        for name in names {
            match reasons.remove(&name) {
                Some(reason) => attempts.insert(name, Attempt::Failed { reason, until }),
                None => attempts.remove(&name),
            };
        }
    }
}

fn creatable(topic: InternalTopic) -> CreatableTopic {
    let config = |(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)));
    CreatableTopic::default()
        .with_name(topic_name(&topic.name))
        .with_num_partitions(topic.partitions)
        // In CreateTopics, -1 stands for the controller's default.
        .with_replication_factor(if topic.replication_factor == 0 { -1 } else { topic.replication_factor })
        .with_configs(topic.configs.into_iter().map(config).collect())
}

/// Returns the reason for each topic that was not created. A topic that already exists is not a failure: this broker
/// has just not seen it yet.
fn reasons(response: CreateTopicsResponse) -> BTreeMap<TopicName, String> {
    let failures = response.topics.into_iter().filter_map(|topic| {
        let error = ErrorCode::from_code(topic.error_code).unwrap_or(ErrorCode::UnknownServerError);
        let reason = topic.error_message.as_deref().filter(|it| !it.is_empty()).unwrap_or(error.message());
        let is_failure = !matches!(error, ErrorCode::None | ErrorCode::TopicAlreadyExists);
        is_failure.then(|| (TopicName::from(topic.name.as_str()), model::cut(reason, MAX_REASON).to_owned()))
    });
    failures.collect_map()
}
