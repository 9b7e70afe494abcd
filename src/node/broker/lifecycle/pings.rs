//! Connects the pings to the voters, which the controller channel sends, with the replicas, whose lease depends on the
//! responses.

use std::sync::Arc;

use controller_server::PingSender;
use model::{NodeId, Offset, Timestamp};
use replicas::{Contacts, MetadataCache};
use replication::lease::Answer;
use wire::own_fields::{Ping, Pong};

pub(super) struct Pings {
    pub(super) metadata: Arc<MetadataCache>,
    pub(super) contacts: Arc<Contacts>,
}

impl PingSender for Pings {
    fn on_voters(&self, pinged: &[NodeId], all: usize) {
        self.contacts.lease.lock().set_voters(pinged, all);
    }

    fn ping(&self) -> Ping {
        Ping { broker_id: self.metadata.id(), broker_epoch: self.metadata.epoch(), ..self.contacts.ping() }
    }

    fn on_pong(&self, voter: NodeId, sent_at: Timestamp, pong: Option<&Pong>) {
        let answer = match pong {
            None | Some(Pong { silence_timeout_ms: ..0, .. }) => Answer::ReportsNoSilence,
            // This voter runs an earlier release, which does not know of claims (a broker's notice that a topic gets
            // acks=1 writes). Its grant only bounds how many such writes can be lost.
            Some(Pong { silence_timeout_ms: 0, .. }) => Answer::Grant {
                timeout_ms: self.metadata.config().kraft.broker_silence_timeout_ms,
                version: i64::MAX,
                metadata_offset: Offset::NONE,
            },
            Some(Pong { claims_version: ..0, .. }) => Answer::Fenced,
            Some(pong) => Answer::Grant {
                timeout_ms: pong.silence_timeout_ms,
                version: pong.claims_version,
                metadata_offset: pong.metadata_offset,
            },
        };
        let applied = Offset(self.metadata.published().offset);
        self.contacts.lease.lock().on_answer(voter, answer, sent_at, host::clock::uptime(), applied);
        if let Some(pong) = pong {
            self.contacts.lease.lock().on_controller(pong.leader_id, pong.leader_epoch);
            self.contacts.note_complaints(&pong.complaints);
        }
    }
}
