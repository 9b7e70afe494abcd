//! Tests of the controller. In transcripts, `>` marks an event, `+` a record and `<` a reply. Error messages and
//! records are those of Apache Kafka 4.3.1.

mod acls;
mod bootstrap;
mod brokers;
mod client_quotas;
mod default_copies;
mod delegation_tokens;
mod elections;
mod eligible_leader_replicas;
mod error_messages;
mod features;
mod golden;
mod handovers;
mod isr;
mod kit;
mod last_leader;
mod message_budget;
mod mirrors;
mod missing_replicas;
mod placement;
mod random;
mod reassignment;
mod recovery;
mod rules;
mod scale;
mod scram;
mod sessions;
mod silence;
mod small_cluster;
mod state_keys;
mod topics;
