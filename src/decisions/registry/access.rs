//! Decides which of Kafka's ACLs a request for a subject or a context needs. Subjects are mapped to topics, and
//! contexts to the cluster, because Apache Kafka could not read ACLs with a new resource type.

use std::collections::BTreeSet;

use crate::request::Turn;
use crate::{Code, Result, Subject, Version};

/// An operation of Kafka's ACLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read versions and settings.
    Describe,
    /// Register a version.
    Write,
    /// Delete versions.
    Delete,
    /// Change a config or a mode.
    AlterConfigs,
}

/// A resource of Kafka's ACLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// A topic name. No such topic needs to exist.
    Topic(&'a str),
    /// The cluster.
    Cluster,
}

/// The sender of a request.
pub trait Caller {
    /// Returns true if the caller has a right. `is_attempt` is false if the check only filters a list, so that a
    /// missing right refuses nothing.
    fn may(&self, access: Access, resource: Resource<'_>, is_attempt: bool) -> bool;

    /// Returns false once the request has used up its time.
    fn has_time(&self) -> bool;

    /// Returns true if the request may use this much memory in total. The memory stays reserved until the request ends.
    fn has_room(&self, bytes: usize) -> bool;

    /// Returns the memory of the state beyond which no version is added. Records that are already stored are always
    /// loaded, even if they exceed this limit.
    fn max_state_bytes(&self) -> usize;

    /// Returns the id of the cluster that the caller has reached.
    fn cluster_id(&self) -> String;
}

fn resource(subject: &Subject) -> Resource<'_> {
    if subject.is_context() {
        return Resource::Cluster;
    }
    let name = subject.as_str();
    Resource::Topic(name.strip_suffix("-value").or(name.strip_suffix("-key")).unwrap_or(name))
}

impl Turn<'_> {
    pub(crate) fn sees(&self, subject: &Subject) -> bool {
        self.caller.may(Access::Describe, resource(subject), false)
    }

    /// Returns true if the caller may describe the version's subject, or the subject of any version that refers to this
    /// version, directly or not. The second case is allowed because a deserializer needs all references of a schema.
    pub(crate) fn may_read(&self, version: &Version) -> bool {
        if self.sees(&version.subject) {
            return true;
        }
        if self.is_hurried {
            return false;
        }
        let mut seen = BTreeSet::new();
        let mut waiting = vec![version];
        while let Some(used) = waiting.pop()
            && self.caller.has_time()
        {
            for referrer in self.state.referrers(used) {
                if !seen.insert((&referrer.subject, referrer.number)) {
                    continue;
                }
                if self.sees(&referrer.subject) {
                    return true;
                }
                waiting.push(referrer);
            }
        }
        false
    }

    pub(crate) fn require(&self, access: Access, subject: &Subject) -> Result<()> {
        let on = match resource(subject) {
            resource if self.caller.may(access, resource, true) => return Ok(()),
            Resource::Topic(name) => format!("the topic {name}"),
            Resource::Cluster => "the cluster".to_owned(),
        };
        Err(Code::Denied.with(format!("{subject}: this needs the right {access:?} on {on}")))
    }
}
