//! A consumer of all partitions at one isolation level. One task finds the leaders, and each broker has a [`Fetcher`].

use std::sync::Arc;
use std::time::Duration;

use client::protocol::topic_name;
use host::clock::monotonic;
use host::task::wait_for_until;
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Client;
use super::fetcher::{Fetcher, Style};
use super::session::{Route, To, first_error};
use crate::invariants::commits::Commits;
use crate::plan::TOPIC;

/// The timestamp that stands for the log start offset.
const EARLIEST: i64 = -2;

/// What the tasks of a consumer share (`SubscriptionState`).
pub struct Subscription {
    pub name: String,
    pub is_committed: bool,
    /// By partition.
    pub places: Mutex<Vec<Place>>,
    pub changed: Notify,
}

#[derive(Clone, Default)]
pub struct Place {
    pub position: i64,
    /// `None` after an error.
    pub leader: Option<Route>,
    /// The follower that the leader has sent the consumer to (KIP-392).
    pub preferred: Option<i32>,
    pub is_out_of_range: bool,
    pub is_in_flight: bool,
}

impl Subscription {
    pub fn new(name: String, is_committed: bool, partitions: i32) -> Self {
        let places = Mutex::new(vec![Place::default(); partitions as usize]);
        Self { name, is_committed, places, changed: Notify::new() }
    }

    pub fn change(&self, partition: i32, change: impl FnOnce(&mut Place)) {
        change(&mut self.places.lock()[partition as usize]);
        self.changed.notify_waiters();
    }

    /// Names a partition that is not read to its end.
    pub fn unread(&self, commits: &Commits) -> Option<String> {
        for (partition, Place { position, .. }) in (0..).zip(&*self.places.lock()) {
            let end = commits.named(TOPIC, partition).map_or(0, |committed| committed.end());
            if *position < end {
                return Some(format!("{} is at {position} of {end} in {TOPIC}-{partition}", self.name));
            }
        }
        None
    }

    /// Returns the partitions that cannot be fetched, or `None` if all can.
    fn waiting(&self) -> Option<Vec<(i32, Place)>> {
        let mut places: Vec<_> = (0..).zip(self.places.lock().clone()).collect();
        places.retain(|(_, place)| place.leader.is_none() || place.is_out_of_range);
        (!places.is_empty()).then_some(places)
    }
}

/// Reads until the run ends.
pub async fn run(mut client: Client, subscription: Arc<Subscription>, delay_ms: u64) {
    client.with_status(|status| status.is_endless = true);
    host::task::sleep(Duration::from_millis(delay_ms)).await;
    let style = Style::draw(&mut client);
    for node in client.all.shape.brokers.clone() {
        host::task::spawn(Fetcher::new(client.fork(), subscription.clone(), style.clone(), node).run());
    }
    loop {
        let expiry = monotonic().plus_ms(client.session.metadata_age_ms);
        while let Some(waiting) = wait_for_until(expiry, &subscription.changed, || subscription.waiting()).await {
            for (partition, place) in waiting {
                match place.leader {
                    Some(_) => reset(&mut client, &subscription, partition).await,
                    None => find_leader(&mut client, &subscription, partition).await,
                }
            }
        }
        for place in subscription.places.lock().iter_mut() {
            (place.leader, place.preferred) = (None, None);
        }
    }
}

async fn find_leader(client: &mut Client, subscription: &Subscription, partition: i32) {
    let leader = client.look_up(&To::Leader(partition)).await;
    subscription.change(partition, |place| place.leader = leader);
}

/// Goes on at the log start offset (`auto.offset.reset=earliest`).
async fn reset(client: &mut Client, subscription: &Subscription, partition: i32) {
    let wanted = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(EARLIEST);
    let topic = ListOffsetsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![wanted]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    let to = To::Leader(partition);
    let reply = client.attempt(&to, 7, &request, |response| {
        first_error(response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code))
    });
    let Some(reply) = reply.await else { return subscription.change(partition, |place| place.leader = None) };
    if reply.code != 0 {
        return client.unexpected("ListOffsets", reply.code);
    }
    let start = reply.response.topics[0].partitions[0].offset;
    let what = format!("node {} has the log start offset {start} for {TOPIC}-{partition}", reply.node);
    client.tell(format_args!("{what}"));
    if start > client.with_committed(partition, |committed| committed.start) {
        client.violate("a consumer is sent past records that exist", what);
    }
    subscription.change(partition, |place| (place.position, place.is_out_of_range) = (start, false));
}
