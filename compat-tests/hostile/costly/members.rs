//! Consumer groups (KIP-848) that are expensive for the coordinator: they have thousands of members, and each member
//! may subscribe with its own costly regular expression.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use kafka_protocol::protocol::StrBytes;

use super::CLIENTS;
use super::fill::TOPIC;
use super::groups::{SESSION_MS, coordinator};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};

/// Time limit for joining.
const LIMIT: Duration = Duration::from_secs(120);

/// Subscriptions of the members of a large group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subscriptions {
    /// All members subscribe to one topic of 1,000 partitions.
    OneTopic,
    /// Each member has a regular expression of its own.
    Expressions,
}

/// Adds `count` members to `group`, using `address` as the bootstrap server. Then creates topics, so that the
/// coordinator resolves the subscriptions again. Finally, sends one more heartbeat per member to get its assignment.
/// Returns the total time taken.
///
/// # Errors
/// A member is rejected.
pub fn join(address: &str, group: &str, count: usize, subscriptions: Subscriptions) -> Result<Duration> {
    let since = Stopwatch::start();
    let beat = |connection: &mut Connection, n: usize, epoch: i32| {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(admin::group(group))
            .with_member_id(StrBytes::from_string(format!("member-{n}")))
            .with_member_epoch(epoch)
            .with_rebalance_timeout_ms(SESSION_MS);
        let request = match subscriptions {
            _ if epoch > 0 => request,
            Subscriptions::OneTopic => request.with_subscribed_topic_names(Some(vec![admin::name(TOPIC)])),
            Subscriptions::Expressions => {
                let expression = format!("([a-z0-9._]{{1,40}}-){{1,20}}{n}|(cost|ly|no-such){{3,30}}{n}");
                request.with_subscribed_topic_regex(Some(StrBytes::from_string(expression)))
            }
        };
        let response = connection.call(1, &request.with_topic_partitions((epoch == 0).then(Vec::new)))?;
        ensure!(response.error_code == 0, "member {n} got the error {:?}", response.error_message);
        ensure!(since.left_of(LIMIT).is_some(), "timed out at member {n} after {} s", LIMIT.as_secs());
        Ok(response.member_epoch)
    };
    let join = |client: usize| {
        let _ = rustix::process::nice(10);
        let mut connection = coordinator(address, group)?;
        let members = || (client..count).step_by(CLIENTS);
        let epochs = members().map(|n| beat(&mut connection, n, 0)).collect::<Result<Vec<_>>>()?;
        // Create a topic, so that the coordinator matches all expressions again. Then wait for the group's new
        // assignment, which the coordinator computes a second later.
        admin::request_topic(&mut connection, &format!("{group}-{client}"), 1, &[])?;
        pause::until(Stopwatch::start(), Duration::from_millis(1200));
        members().zip(epochs).try_for_each(|(n, epoch)| beat(&mut connection, n, epoch).map(drop))
    };
    std::thread::scope(|scope| {
        let joining: Vec<_> = (0..CLIENTS).map(|client| scope.spawn(move || join(client))).collect();
        joining.into_iter().try_for_each(|it| it.join().unwrap_or_else(|_| bail!("a client panicked")))
    })?;
    Ok(since.elapsed())
}
