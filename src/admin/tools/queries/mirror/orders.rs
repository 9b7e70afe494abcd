//! Sends orders to brokers, in a tagged field of DescribeCluster.

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use mirroring::{Answer, Message as _, MirrorStatus, Order, Refusal};
use model::ErrorCode;

use crate::frame::error::ToolError;

/// Sends an order to `broker`, or else to any.
pub async fn send_once(cluster: &mut Cluster, broker: Option<i32>, order: &Order) -> Result<Answer, ToolError> {
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(order.to_fields());
    let response = match broker {
        Some(id) => cluster.call_broker(id, &request).await?,
        None => cluster.call(&request).await?,
    };
    let Some(answer) = Result::<Answer, Refusal>::from_fields(&response.unknown_tagged_fields) else {
        crate::frame::error::check(response.error_code, response.error_message.as_deref())?;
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
