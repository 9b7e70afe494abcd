//! Sends orders to brokers, in a tagged field of DescribeCluster.

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use mirroring::{Answer, Message as _, MirrorStatus, Order, Refusal, Subject};
use model::ErrorCode;

use super::Target;
use crate::error::ToolError;
use crate::patterns;

/// Sends an order to `broker`, or else to any.
pub async fn send_once(cluster: &mut Cluster, broker: Option<i32>, order: &Order) -> Result<Answer, ToolError> {
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(order.to_fields());
    let response = match broker {
        Some(id) => cluster.call_broker(id, &request).await?,
        None => cluster.call(&request).await?,
    };
    let Some(answer) = Result::<Answer, Refusal>::from_fields(&response.unknown_tagged_fields) else {
        crate::error::check(response.error_code, response.error_message.as_deref())?;
        let message =
            "this broker runs no mirrors: `--bootstrap-server` must name the Ottla cluster that gets the copy";
        return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, message));
    };
    answer.map_err(|Refusal { code, message }| ToolError::Kafka { code, message: Some(message) })
}

/// Sends an order to any broker, and retries within the timeout.
pub async fn send(cluster: &mut Cluster, order: &Order) -> Result<Answer, ToolError> {
    let retries = cluster.patience.start_retries();
    loop {
        match send_once(cluster, None, order).await {
            Err(error) if may_pass(&error) && cluster.patience.backs_off(retries).await => {}
            result => return result,
        }
    }
}

pub fn may_pass(error: &ToolError) -> bool {
    use ErrorCode as E;
    let codes = [E::NetworkException, E::StaleBrokerEpoch, E::BrokerNotAvailable, E::BrokerIdNotRegistered];
    error.is_transient() || codes.into_iter().any(|code| error.is(code))
}

pub fn unexpected() -> ToolError {
    ToolError::kafka(ErrorCode::UnsupportedVersion, "the broker's answer does not fit the command")
}

/// Returns the named mirror, or else all.
pub async fn statuses(
    cluster: &mut Cluster,
    name: Option<&str>,
    asks_source: bool,
) -> Result<Vec<MirrorStatus>, ToolError> {
    match send(cluster, &Order::Describe { mirror: name.map(str::to_owned), is_local: false, asks_source }).await? {
        Answer::Mirrors(all) => Ok(all),
        _ => Err(unexpected()),
    }
}

/// Returns a mirror with only the selected topics, and the patterns that select none.
pub async fn matching(
    cluster: &mut Cluster,
    target: &Target,
    asks_source: bool,
) -> Result<(MirrorStatus, Vec<String>), ToolError> {
    let mut mirror = statuses(cluster, Some(&target.name), asks_source).await?.pop().ok_or_else(unexpected)?;
    let (mut all, mut unmatched) = (Vec::new(), Vec::new());
    for text in &target.topics {
        let pattern = patterns::compile(text).map_err(ToolError::Usage)?;
        if !mirror.topics.iter().any(|topic| pattern.is_match(&topic.name)) {
            unmatched.push(text.clone());
        }
        all.push(pattern);
    }
    let is_selected = |topic: &str| all.is_empty() || all.iter().any(|pattern| pattern.is_match(topic));
    mirror.topics.retain(|topic| is_selected(&topic.name));
    mirror.warnings.retain(|warning| match &warning.subject {
        Subject::Topic(topic) => is_selected(topic),
        Subject::Mirror | Subject::Group(_) => true,
    });
    if let Some(view) = &mut mirror.at_source {
        view.uncopied.retain(|it| is_selected(&it.topic));
        view.remainders.retain(|it| is_selected(&it.topic));
    }
    Ok((mirror, unmatched))
}

/// Returns a mirror's status, with only the selected topics. Fails if a pattern matches no topic. Otherwise the caller
/// could send the broker an empty list of topics, which means all topics.
pub async fn status(cluster: &mut Cluster, target: &Target) -> Result<MirrorStatus, ToolError> {
    let (mirror, unmatched) = matching(cluster, target, false).await?;
    let Some(topic) = unmatched.first() else { return Ok(mirror) };
    Err(ToolError::kafka(ErrorCode::ResourceNotFound, format!("the mirror {} has no topic {topic}", target.name)))
}

/// Replaces the patterns with the names of topics.
pub async fn expand(cluster: &mut Cluster, mut target: Target) -> Result<Target, ToolError> {
    if !target.topics.is_empty() {
        target.topics = status(cluster, &target).await?.topics.into_iter().map(|topic| topic.name).collect();
    }
    Ok(target)
}
