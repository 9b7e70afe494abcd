//! Plays one plan: the start, a storm of faults, and a calm in which everything must heal.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use host::simulation::World;

use crate::calm;
use crate::clients::{Clients, Progress};
use crate::cluster::{Cluster, Violated};
use crate::destination::Destination;
use crate::destination::plan::MirrorPlan;
use crate::faults::{Fault, Repair, STORM_MS};
use crate::journal::{Journal, Violation};
use crate::logs::Listener;
use crate::plan::{Part, Plan};
use crate::rare::Rare;
use crate::siege::{self, SIEGE_MS};
use crate::site::Site;

/// The time that a new cluster has to serve its first topic.
const START_MS: u64 = 60_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub violation: Option<Violation>,
    pub rare_events: BTreeMap<Rare, u64>,
    /// The number of records in the history.
    pub records: usize,
    pub simulated_ms: u64,
    pub steps: u64,
    /// A hash of all that has happened.
    pub hash: u64,
}

enum Event<'a> {
    WakeClients,
    CheckProgress,
    StartDestination(&'a MirrorPlan),
    Begin(Site, &'a Fault),
    End(Site, &'a Fault, Repair),
}

/// Plays a plan. Prints the lines of its story that name `subject`.
pub fn play(plan: &Plan, subject: Option<String>) -> Outcome {
    let journal = Arc::new(Journal::new(subject));
    tracing::subscriber::with_default(Listener(journal.clone()), || {
        let mut cluster = Cluster::new(Rc::new(World::new(plan.seed)), plan.shape.clone(), journal.clone());
        let clients = Clients::new(&cluster);
        let played = host::task::catch_panic(|| {
            start(plan, &mut cluster, &clients)?;
            storm(plan, &mut cluster, &clients)?;
            let records = calm::run(&mut cluster, &clients)?;
            calm::run_at_destination(&mut cluster).map(|()| records)
        });
        let records = played.unwrap_or_else(|panic| {
            journal.violate("a checker panics", panic);
            Err(Violated)
        });
        Outcome {
            violation: journal.violation().cloned(),
            rare_events: journal.rare_events(),
            records: records.unwrap_or(0),
            simulated_ms: journal.now_ms(),
            steps: cluster.world.steps(),
            hash: cluster.world.trace_hash(),
        }
    })
}

fn start(plan: &Plan, cluster: &mut Cluster, clients: &Arc<Clients>) -> Result<(), Violated> {
    cluster.wait("a new cluster does not start", START_MS, calm::node_that_is_down)?;
    clients.set_up(cluster, plan.seed);
    cluster.wait("a new cluster does not start", START_MS, |_| clients.unfinished())?;
    for (number, part) in plan.parts() {
        if let Part::Client { role, seed } = part {
            clients.start(cluster, number, *role, *seed);
        }
    }
    Ok(())
}

fn storm(plan: &Plan, cluster: &mut Cluster, clients: &Arc<Clients>) -> Result<(), Violated> {
    let begin_ms = cluster.journal.now_ms() + 1_000;
    let mut agenda = BTreeMap::new();
    for (number, part) in plan.parts() {
        if let Part::Fault(site, fault) = part {
            agenda.insert((begin_ms + fault.at_ms - fault.warning_ms, number, 0), Event::WakeClients);
            agenda.insert((begin_ms + fault.at_ms, number, 1), Event::Begin(*site, fault));
        }
    }
    if let Some(mirror) = &plan.mirror {
        agenda.insert((begin_ms + mirror.begin_ms, usize::MAX, 1), Event::StartDestination(mirror));
    }
    let (mut progress, is_siege) = (Progress::default(), plan.shape.outcast.is_some());
    let end_ms = begin_ms + if is_siege { SIEGE_MS } else { STORM_MS };
    if is_siege {
        agenda.extend((begin_ms..end_ms).step_by(1_000).map(|at_ms| ((at_ms, usize::MAX, 0), Event::CheckProgress)));
    }
    while let Some(((at_ms, number, _), event)) = agenda.pop_first() {
        cluster.run_to(at_ms)?;
        match event {
            Event::WakeClients => {
                clients.wake();
                cluster.destination.iter().for_each(|it| it.clients.wake());
            }
            Event::CheckProgress => {
                if let Some(evidence) = progress.starved(clients, siege::LIMIT_MS) {
                    cluster.journal.violate("a healthy majority does not serve", evidence);
                }
                cluster.verdict()?;
            }
            Event::StartDestination(mirror) => {
                cluster.destination = Some(Box::new(Destination::start(mirror, cluster, clients)));
            }
            Event::Begin(site, fault) => {
                let end = cluster.at(site, |it| fault.begin(it)).map(|repair| Event::End(site, fault, repair));
                agenda.extend(end.map(|end| ((at_ms + fault.lasts_ms, number, 2), end)));
            }
            Event::End(site, fault, repair) => cluster.at(site, |cluster| {
                cluster.journal.tell("fault", format_args!("the end of {fault}"));
                repair(cluster);
            }),
        }
    }
    cluster.run_to(end_ms)
}
