//! Describing and changing the cluster, its topics and their configuration.

mod alter_configs;
mod alter_replica_log_dirs;
mod api_versions;
mod client_telemetry;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_log_dirs;
mod describe_topic_partitions;
mod forwarded;
mod list_config_resources;
mod metadata;
mod own_calls;
mod remove_raft_voter;
