//! A problem found by `ottla cluster health`.

use std::fmt;

use serde::Serialize;

/// A problem of a cluster.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Problem {
    /// The affected resource, such as `topic orders`.
    pub subject: String,
    /// The problem.
    pub message: String,
    /// The remedy.
    pub advice: String,
    /// How bad it is.
    pub severity: Severity,
    /// The brokers that cause this problem by being down. Each of them has its own entry, which summarizes its effects.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub caused_by: Vec<i32>,
    /// What is wrong.
    #[serde(skip)]
    pub kind: Kind,
    /// The topic that `subject` names, if any.
    #[serde(skip)]
    pub topic: Option<String>,
    /// The group that `subject` names, if any.
    #[serde(skip)]
    pub group: Option<String>,
}

/// The problems that code tells apart. Their texts are only for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Partitions have no leader.
    NoLeader,
    /// Partitions have fewer in-sync replicas than `min.insync.replicas`.
    BelowMinIsr,
    /// Partitions have replicas that are out of sync, but enough that are in sync.
    UnderReplicated,
    /// One warning sums up many abandoned groups.
    IdleGroups,
    /// Any other problem.
    Other,
}

/// How bad a problem is, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Clients cannot read or write.
    Outage,
    /// Clients are served, but with less redundancy.
    Degraded,
    /// Nothing has failed yet.
    Risk,
}

impl Problem {
    /// Returns true if this problem need not be printed, because the line about a broker that is down already covers
    /// it.
    pub fn is_summed_up(&self) -> bool {
        !self.caused_by.is_empty() && self.severity != Severity::Outage
    }
}

/// Creates a problem that affects `subject`.
pub fn problem(
    severity: Severity,
    subject: impl Into<String>,
    message: impl Into<String>,
    advice: impl Into<String>,
) -> Problem {
    let (subject, message, advice) = (subject.into(), message.into(), advice.into());
    Problem { subject, message, advice, severity, caused_by: Vec::new(), kind: Kind::Other, topic: None, group: None }
}

/// Creates a problem that affects one topic.
pub fn topic_problem(
    severity: Severity,
    topic: &str,
    message: impl Into<String>,
    advice: impl Into<String>,
) -> Problem {
    Problem { topic: Some(topic.to_owned()), ..problem(severity, format!("topic {topic}"), message, advice) }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.subject, self.message, self.advice)
    }
}
