//! The controller quorum: voters, elections, fetching.

use crate::key::keys;
use crate::validator::{Validator, any, at_least};

keys! {
    pub(crate) ROWS;
    "controller.quorum.voters" List "" Validator::QuorumVoters, High ReadOnly,
        "The fixed set of controllers as id@host:port, comma separated. Leave it empty for a dynamic quorum.";
    "controller.quorum.bootstrap.servers" List "" Validator::BootstrapServers, High ReadOnly,
        "Addresses of controllers through which a node finds the quorum, as host:port, comma separated. Required if controller.quorum.voters is empty.";
    "controller.quorum.election.timeout.ms" Int "1000" at_least(0), High ReadOnly,
        "Maximum time that a candidate waits for votes before it starts a new election.";
    "controller.quorum.fetch.timeout.ms" Int "2000" at_least(0), High ReadOnly,
        "Maximum time without a successful fetch from the leader after which a voter becomes a candidate. A leader \
         that does not hear from a majority resigns, usually within 1.5 times this timeout.";
    "controller.quorum.election.backoff.max.ms" Int "1000" at_least(0), High ReadOnly,
        "Maximum random backoff after a lost election.";
    "controller.quorum.append.linger.ms" Int "25" at_least(0), Medium ReadOnly,
        "Time for which the leader collects metadata records into one batch.";
    "controller.quorum.request.timeout.ms" Int "2000" at_least(0), Medium ReadOnly,
        "Timeout of requests between voters.";
    "controller.quorum.retry.backoff.ms" Int "20" at_least(0), Low ReadOnly,
        "Delay before a failed request between voters is retried.";
    "controller.quorum.auto.join.enable" Boolean "false" any(), Low ReadOnly,
        "Makes this controller a voter of a dynamic quorum as soon as it has caught up, in place of a stopped voter \
         with the same node id.";
    "controller.quorum.fetch.snapshot.max.bytes" Int "1048576" at_least(1), Low ReadOnly,
        "Maximum bytes of one fetch of a metadata snapshot.";
    "controller.quorum.fetch.max.bytes" Int "1048576" at_least(1), Low ReadOnly,
        "Maximum bytes of one fetch of the metadata log. The first batch is returned even if it is larger.";
}
