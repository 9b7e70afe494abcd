//! The metrics of connections, logins and refusals, by listener (`SelectorMetrics`).

use std::collections::BTreeMap;
use std::sync::Arc;

use host::refusals::Refusal;
use host::sync::Mutex;
use telemetry::{Metric, Page, metrics};
use wire::Session;

use super::rates::Rate;

/// The limits on the number of client libraries that are reported per listener, and on the length of their names and
/// versions. Limits are needed because clients can send any name and version.
const MAX_SOFTWARE: usize = 100;
const MAX_LABEL_BYTES: usize = 64;

/// The name and the version of a client's library.
type Software = (String, String);

/// The counts of a broker's listeners.
#[derive(Default)]
pub struct Connections(Mutex<BTreeMap<Arc<str>, Arc<Mutex<OfListener>>>>);

#[derive(Default)]
struct OfListener {
    created: u64,
    closed: u64,
    logins: u64,
    creation_rate: Rate,
    close_rate: Rate,
    by_software: BTreeMap<Software, u64>,
}

/// A connection, which counts as open until this is dropped.
pub struct Counted {
    listener: Arc<Mutex<OfListener>>,
    has_logged_in: bool,
    software: Option<Box<Software>>,
}

impl Connections {
    pub fn open(&self, listener: &Arc<str>) -> Counted {
        let listener = self.0.lock().entry(listener.clone()).or_default().clone();
        listener.lock().created += 1;
        Counted { listener, has_logged_in: false, software: None }
    }

    pub(super) fn write(&self, page: &mut Page) {
        type Value = fn(&OfListener) -> f64;
        let values: [(&Metric, Value); 4] = [
            (&metrics::CONNECTIONS_CREATED, |it| it.created as f64),
            (&metrics::AUTHENTICATIONS, |it| it.logins as f64),
            (&metrics::CONNECTION_CREATION_RATE, |it| it.creation_rate.update(it.created as f64)),
            (&metrics::CONNECTION_CLOSE_RATE, |it| it.close_rate.update(it.closed as f64)),
        ];
        let listeners = self.0.lock().clone();
        for (metric, value) in values {
            let mut family = page.family(metric);
            listeners.iter().for_each(|(name, counts)| family.add(&[("listener", name)], value(&counts.lock())));
        }
        let [name_label, version_label] = ["clientSoftwareName", "clientSoftwareVersion"].map(|it| page.label(it));
        let mut family = page.family(&metrics::CONNECTIONS_BY_SOFTWARE);
        for (listener, counts) in &listeners {
            for ((name, version), count) in &counts.lock().by_software {
                family.add(&[("listener", listener), (name_label, name), (version_label, version)], *count as f64);
            }
        }
    }
}

impl Counted {
    /// Counts the login and the client's library, once each is known.
    pub fn update(&mut self, session: &Session, has_logged_in: impl FnOnce() -> bool) {
        if !self.has_logged_in && has_logged_in() {
            self.has_logged_in = true;
            self.listener.lock().logins += 1;
        }
        let (None, Some((name, version))) = (&self.software, session.software.get()) else { return };
        let mut software = [name, version].map(|text| model::cut(text, MAX_LABEL_BYTES).to_owned()).into();
        let counts = &mut self.listener.lock().by_software;
        if counts.len() >= MAX_SOFTWARE && !counts.contains_key(&software) {
            software = ("other".to_owned(), "other".to_owned());
        }
        *counts.entry(Software::clone(&software)).or_default() += 1;
        self.software = Some(Box::new(software));
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut listener = self.listener.lock();
        listener.closed += 1;
        if let Some(software) = self.software.take()
            && let Some(count @ 2..) = listener.by_software.remove(&*software)
        {
            listener.by_software.insert(*software, count - 1);
        }
    }
}

pub(super) fn write_refusals(page: &mut Page, listeners: &[String]) {
    let mut family = page.family(&metrics::REFUSALS);
    for listener in listeners {
        for kind in Refusal::ALL {
            family.add(&[("listener", listener), ("kind", kind.name())], kind.count(listener) as f64);
        }
    }
    let mut family = page.family(&metrics::FAILED_AUTHENTICATIONS);
    for listener in listeners {
        let failed = [Refusal::Handshake, Refusal::NoLogin, Refusal::Login].map(|kind| kind.count(listener));
        family.add(&[("listener", listener)], failed.iter().sum::<u64>() as f64);
    }
}
