//! Assembles the other crates into a running node: a broker, controller, or both (`KafkaRaftServer`, `BrokerServer`,
//! `ControllerServer`).
//!
//! 1. [`format()`] writes the directories' `meta.properties` before the first start, as `kafka-storage format` does.
//! 2. [`Running::start`] binds listeners, opens directories and the metadata log, registers the broker, and returns
//!    once the node is serving clients.
//! 3. [`Running::failed`] returns when the node cannot continue; the process should then exit.
//! 4. [`Running::stop`] does a controlled shutdown.

pub mod apis;
mod client_quotas;
mod group_watch;
mod groups;
mod handlers;
mod internal_topics;
mod lifecycle;
mod metrics;
mod mirror_link;
mod node;
#[cfg(test)]
mod node_tests;
mod own_logs;
mod peers;
#[cfg(feature = "probe")]
mod probe;
mod remote_log_metadata;
mod schema_registry;
mod security;
mod server;
mod share;
mod state_file;
mod storms;
#[cfg(test)]
mod test_client;
#[cfg(test)]
mod test_port;
mod topic_use;
mod transactions;

#[cfg(feature = "probe")]
pub use probe::Probe;
pub use server::Running;
pub use server::config_check::{certificate_warnings, check_config, check_values, login_warnings};
pub use server::directories::{FormatOptions, check_directories, format};
pub use server::recovery::{back_up_metadata, stopped_node};

#[cfg(feature = "probe")]
impl Running {
    /// Returns a view into this node.
    pub fn probe(&self) -> Probe {
        let (images, status) = self.metadata.watch();
        let replicas =
            self.broker.as_ref().map(|broker| std::sync::Arc::downgrade(&broker.node.replicas)).unwrap_or_default();
        Probe { replicas, images, newest: self.metadata.lookahead().watch().0, status }
    }
}
