//! Assigns each mirrored partition that this broker leads to a fetcher. There is one fetcher for each broker that leads
//! such partitions at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::cluster::{Address, Cluster};
use host::clock::uptime;
use host::task::{JoinSet, restart_on_panic, sleep};
use host::troubles::{Held, Trouble};
use metadata::Image;
use mirroring::{Change, Misfit, State, Tag};
use model::{LeaderEpoch, Timestamp, TopicName};
use replicas::Partition;
use sorting::Collect as _;
use tokio::sync::watch;

use crate::fetcher::{self, Assignment, Route, Shared};
use crate::source::{Listing, Obstacle, sign_of_split};
use crate::{Mirror, RETRY_PAUSE, Result};

/// The longest pause between two lookups of the source's leaders, while some partition is not being copied.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between two lookups while all partitions are being copied. Lookups are needed even then, because a
/// frozen leader returns no error.
const MAX_AGE: Duration = Duration::from_secs(10);

/// A partition that this broker leads.
pub struct Led<'a> {
    pub partition: Arc<Partition>,
    /// The leader epoch, taken from the same metadata image as `tag`.
    pub epoch: LeaderEpoch,
    pub tag: Tag<'a>,
}

struct Running {
    address: Address,
    assignment: watch::Sender<Arc<Assignment>>,
    _task: JoinSet<()>,
}

struct Copier {
    mirror: Mirror,
    source: Option<Cluster>,
    shared: Arc<Shared>,
    /// The running fetchers, by the id of the source's broker.
    fetchers: BTreeMap<i32, Running>,
    trouble: Option<Held>,
}

impl Mirror {
    /// Returns the partitions that this broker leads according to the metadata, whose topics are in `state`, and whose
    /// logs are open.
    pub(crate) fn led<'a>(&self, image: &'a Image, state: State) -> Vec<Led<'a>> {
        let (me, mut led) = (self.all.metadata.id(), Vec::new());
        for (topic, tag) in Tag::all_of(image, &self.name).into_iter().filter(|(_, tag)| tag.state == state) {
            for (index, registered) in topic.partitions.iter().filter(|(_, it)| it.leader == me) {
                let partition = self.all.partitions.get(topic.id, *index);
                led.extend(partition.map(|partition| Led { partition, epoch: registered.leader_epoch, tag }));
            }
        }
        led
    }
}

pub async fn run(mirror: Mirror) {
    let shared = Arc::new(Shared::new(mirror.definition.settings.max_bytes_per_second));
    tokio::select! {
        biased;
        () = shared.producer_ids.keep_next_id_above(&mirror) => {}
        () = follow_source(mirror.clone(), shared.clone()) => {}
    }
}

/// Keeps the fetchers' assignments up to date. Never returns.
async fn follow_source(mirror: Mirror, shared: Arc<Shared>) {
    let all = mirror.all.clone();
    let mut copier = Copier { mirror, source: None, shared: shared.clone(), fetchers: BTreeMap::new(), trouble: None };
    let mut pause = RETRY_PAUSE / 4;
    loop {
        let published = all.metadata.published();
        let is_hindered = copier.round(&published.image).await;
        pause = if is_hindered { MAX_PAUSE.min(2 * pause) } else { RETRY_PAUSE / 4 };
        sleep(pause).await;
        tokio::select! {
            biased;
            () = shared.is_stale.notified() => {}
            () = all.until_newer(&published) => {}
            () = sleep(if is_hindered { Duration::ZERO } else { MAX_AGE.min(2 * copier.mirror.refresh()) }) => {}
        }
    }
}

impl Copier {
    /// Updates the fetchers' assignments. Returns true if some partition has a temporary problem.
    async fn round(&mut self, image: &Image) -> bool {
        let (led, notes) = (self.mirror.led(image, State::Mirroring), self.mirror.notes.clone());
        for paused in self.mirror.led(image, State::Paused) {
            notes.with(paused.partition.key(), |note| note.is_unproven = true);
        }
        if led.is_empty() {
            self.fetchers.clear();
            self.source = None;
        } else if let Err(error) = self.assign(&led).await {
            let (problem, limit_ms) =
                (format!("its leader at the source cannot be followed: {error}"), MAX_PAUSE.as_secs() * 1_000);
            for key in led.iter().map(|it| it.partition.key()) {
                if notes.with(key, |note| note.progress.source_end.is_none() || note.lag_ms() > limit_ms) {
                    notes.hinder(key, &problem);
                }
            }
        }
        let (metadata, mut known) = (&self.mirror.all.metadata, notes.partitions.lock());
        known.retain(|key, _| metadata.leader_of(key.0, key.1).is_some_and(|(leader, _)| leader == metadata.id()));
        let mut progress =
            led.iter().filter_map(|it| Some((&it.partition.id, &known.get(&it.partition.key())?.progress)));
        match progress.clone().find_map(|(id, it)| Some(format!("{id}: {}", it.problem.as_ref()?))) {
            Some(cause) => Trouble::Mirror.keep(&mut self.trouble, &self.mirror.name, cause),
            None => self.trouble = None,
        }
        progress.any(|(_, it)| it.problem.is_some() && !it.has_failed)
    }

    async fn assign(&mut self, led: &[Led<'_>]) -> Result<()> {
        let names: BTreeSet<TopicName> = led.iter().map(|it| it.partition.id.topic.clone()).collect_set();
        let (asked_at, source) = (uptime(), self.mirror.source(&mut self.source).await?);
        let listing = self.mirror.list(source, Some(names.into_iter().collect())).await?;
        let seen_epochs = self.shared.take_highest_epochs();
        let (mut routes, mut epochs, mut unfit) = (BTreeMap::<i32, Vec<Route>>::new(), Vec::new(), Vec::new());
        let notes = self.mirror.notes.clone();
        for one in led {
            let (key, id) = (one.partition.key(), &one.partition.id);
            // Without topic ids, a failed partition stays failed. Otherwise a new topic of the same name might later
            // appear to match the copy. A copy that has diverged can safely be tried again, because it resumes only if
            // its last records equal the source's.
            let stays_failed =
                one.tag.source_id.is_zero() && notes.with(key, |it| it.progress.has_failed && !it.has_diverged);
            match route(&listing, one) {
                Err(Obstacle::Lasting(misfit)) => {
                    if one.tag.source_id.is_zero() {
                        notes.fail(&one.partition, misfit);
                    }
                    unfit.push((one, misfit));
                }
                _ if stays_failed => {}
                Ok((leader, route)) => {
                    match seen_epochs.get(&key).map_or(route.source_epoch, |it| route.source_epoch.max(*it)) {
                        highest if highest.0.max(0) >= one.epoch.0 => {
                            epochs.push((id.topic.to_string(), id.partition.0, highest.0.max(0)))
                        }
                        _ => routes.entry(leader).or_default().push(route),
                    }
                }
                Err(Obstacle::Passing(problem)) => notes.hinder(key, &problem),
            }
        }
        self.hand_over(&listing, routes, asked_at);
        if !epochs.is_empty() {
            self.mirror.all.change(Change::Raise { mirror: self.mirror.name.clone(), epochs, producer_id: -1 }).await?;
        }
        self.fail(&listing, unfit).await
    }

    /// Marks partitions as failed because the source no longer has their topics. If the listing may come from a broker
    /// that is cut off from its cluster, it may be outdated, so only a temporary problem is noted.
    async fn fail(&mut self, listing: &Listing, unfit: Vec<(&Led<'_>, Misfit)>) -> Result<()> {
        let notes = &self.mirror.notes;
        // Without topic ids, store in the metadata that the topic was gone. Otherwise the next leader could not tell a
        // new topic of that name from the old one.
        let orphans = unfit.iter().filter(|(led, _)| led.tag.source_id.is_zero() && !led.tag.is_orphan);
        let orphans = orphans.map(|(led, _)| led.partition.topic_id.to_string()).collect_set();
        let have_failed = unfit.iter().all(|(led, _)| notes.with(led.partition.key(), |it| it.progress.has_failed));
        let split = match have_failed && orphans.is_empty() {
            true => None,
            false => sign_of_split(self.mirror.source(&mut self.source).await?, listing.received_at).await?,
        };
        for (led, misfit) in unfit {
            match &split {
                Some(split) => notes.hinder(led.partition.key(), split),
                None => notes.fail(&led.partition, misfit),
            }
        }
        if split.is_none() && !orphans.is_empty() {
            let change = Change::Orphan { mirror: self.mirror.name.clone(), topic_ids: Vec::from_iter(orphans) };
            self.mirror.all.change(change).await?;
        }
        Ok(())
    }

    fn hand_over(&mut self, listing: &Listing, routes: BTreeMap<i32, Vec<Route>>, asked_at: Timestamp) {
        self.fetchers
            .retain(|id, running| routes.contains_key(id) && listing.brokers.get(id) == Some(&running.address));
        for (id, routes) in routes {
            let assignment = Arc::new(Assignment {
                asked_at,
                routes: routes.into_iter().map(|it| (it.partition.key(), it)).collect_map(),
            });
            if let Some(running) = self.fetchers.get(&id) {
                running.assignment.send_replace(assignment);
            } else if let Some((address, source)) = listing.brokers.get(&id).zip(self.source.as_ref()) {
                let (assignment, assignments) = watch::channel(assignment);
                let (mirror, shared, dialer) = (self.mirror.clone(), self.shared.clone(), source.dialer().clone());
                let (job, mut _task) = (
                    fetcher::Job { mirror, shared, dialer, broker: id, address: address.clone(), assignments },
                    JoinSet::new(),
                );
                _task.spawn(restart_on_panic("mirror fetcher", move || fetcher::run(job.clone())));
                self.fetchers.insert(id, Running { address: address.clone(), assignment, _task });
            }
        }
    }
}

/// Returns the id of a partition's leader at the source, and the route for fetching from it.
pub fn route(listing: &Listing, led: &Led<'_>) -> Result<(i32, Route), Obstacle> {
    let (id, no_leader) = (&led.partition.id, || Obstacle::Passing("it has no leader at the source".to_owned()));
    let topic = listing.original(&id.topic, led.tag)?;
    let at =
        topic.partitions.binary_search_by_key(&id.partition.0, |it| it.partition_index).map_err(|_| no_leader())?;
    let (leader, source_epoch) = (topic.partitions[at].leader_id.0, LeaderEpoch(topic.partitions[at].leader_epoch));
    listing.brokers.get(&leader).ok_or_else(no_leader)?;
    Ok((
        leader,
        Route { partition: led.partition.clone(), epoch: led.epoch, source_id: topic.topic_id.into(), source_epoch },
    ))
}
