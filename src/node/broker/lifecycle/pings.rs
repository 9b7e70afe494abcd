//! Fills in this broker's pings to the controllers, and passes their responses on to the broker's lease. The lease
//! decides whether a leader may acknowledge an acks=1 write that its followers do not have yet.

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
