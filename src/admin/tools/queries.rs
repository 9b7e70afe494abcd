//! The cluster queries that several commands share. They import only `frame`.
//!
//! This file also exports queries and commands for the web console and other programs that display the results
//! themselves. The crate itself does not use these exports. Connect with [`Cluster::open`] or [`connect`]. To get
//! partial results while some nodes are down, call [`Cluster::accept_partial_results`] first. [`Cluster::missing`]
//! then lists what could not be read.

pub(crate) mod acl;
pub(crate) mod broker;
pub(crate) mod configs;
pub(crate) mod consequences;
pub(crate) mod features;
pub(crate) mod group;
pub(crate) mod hidden;
pub(crate) mod identity;
pub(crate) mod inventory;
pub(crate) mod mirror;
pub(crate) mod notices;
pub(crate) mod partition;
pub(crate) mod patterns;
pub(crate) mod problem;
pub(crate) mod quorum;
pub(crate) mod quota;
pub(crate) mod rights;
pub(crate) mod rule;
mod sample;
pub(crate) mod schema;
pub(crate) mod topic;
pub(crate) mod traffic;
pub(crate) mod txn;

pub use crate::commands::audit::{Audit, AuditedChange, parse_past_time, read as audit};
pub use crate::commands::client::{ClientIdentity, ClientList, ConnectedClient, PrincipalTraffic, read as clients};
pub use crate::commands::cluster::health::controllers::{problems as quorum_problems, too_few_voters};
pub use crate::commands::cluster::health::{Health, check as health};
pub use crate::commands::config::inherited::{Inherited, inherited as inherited_config};
pub use crate::commands::config::{
    ComparedConfig, compared as compared_configs, compared_each as compared_configs_of_each,
};
pub use crate::commands::consume::filter::Filter;
pub use crate::commands::consume::search::{
    Cursor, FoundHeader, FoundRecord, Origin, Outcome, Search, SearchResult, disordered_partitions, mark_outcomes,
    search,
};
pub use crate::commands::front_ends::previewed::Previewed;
pub use crate::commands::front_ends::{Confirmed, Running, confirm, run};
pub use crate::commands::group::describe::{DescribedGroup, groups as described_groups, in_detail as described_group};
pub use crate::commands::group::events::GroupEvent;
pub use crate::commands::group::in_flight::{DeliveryState, InFlight, RecordsInFlight, in_flight};
pub use crate::commands::partition::progress::{Copied, Pace, bytes_copied};
pub use crate::commands::produce::placement::{WrittenRecord, produce};
pub use crate::commands::rule::{ListedRule, rules};
pub use crate::commands::schema::diff::{LineChange, SchemaDiff};
pub use crate::commands::schema::list::{ListedSubject, describable_subjects};
pub use crate::commands::topic::describe::topic;
pub use crate::commands::topic::usage::{KeptTopic, Moment, TopicUsage, Unused, Usage, of_all as topic_usage};
pub use crate::commands::txn::blocking::{BlockingTransaction, BlockingTransactions, blocking};
pub use crate::frame::connect::connect;
pub use crate::frame::error::ToolError;
pub use crate::frame::escapes::shell_word;
pub use crate::frame::input::properties as read_properties;
pub use crate::frame::options::Options;
pub use crate::frame::partitioner::Partitioner;
pub use crate::frame::position::parse as parse_position;
pub use crate::frame::report::{Report, write_stdout};
pub use crate::frame::sides::{Decoders, Side};
pub use crate::frame::time::{format_datetime, parse_duration};
pub use crate::frame::units::{config_value, parse_size, plain_number, quota_value};
pub use crate::queries::acl::{ListedAcl, acls};
pub use crate::queries::broker::{ListedBroker, brokers};
pub use crate::queries::configs::{Resource, ResourceType as ConfigResourceType, alter as alter_configs};
pub use crate::queries::group::lag::{Amount, Lag, lags};
pub use crate::queries::group::members::Member;
pub use crate::queries::group::offsets::PartitionOffset;
pub use crate::queries::group::streams::{Subtopology, Tasks};
pub use crate::queries::group::{find as find_group, visible as groups};
pub use crate::queries::inventory::{Extent, Rights, TopicOutline, cluster_rights, extents, topic_outline};
pub use crate::queries::mirror::status::{DescribedMirror, MirroredPartition, MirroredTopic, mirrors};
pub use crate::queries::notices::{BusyClient, GroupWarning, busiest_clients, group_warnings, refusals};
pub use crate::queries::partition::low_throttle::{LowThrottle, low_throttle};
pub use crate::queries::partition::state::{
    PartitionState, read_for_display as partitions, read_metadata as partition_states, reassignments,
};
pub use crate::queries::problem::{Problem, Severity};
pub use crate::queries::quorum::{Quorum, QuorumNode, Role, read as quorum};
pub use crate::queries::schema::client::RegistryClient;
pub use crate::queries::schema::version::{SchemaReference, SchemaVersion};
pub use crate::queries::topic::described::{DescribedPartition, DescribedTopic};
pub use crate::queries::topic::producers::{TopicProducer, producers as topic_producers};
pub use crate::queries::topic::retention::{TopicRetention, retentions};
pub use crate::queries::topic::{ListedTopic, is_internal, topics};
pub use crate::queries::traffic::{
    BusyConsumer, BusyProducer, PartitionTraffic, Rates, Traffic, TrafficScope, hot_brokers, read as traffic,
};
pub use crate::queries::txn::hanging::Verdict;
pub use crate::queries::txn::list::{ListedTransaction, all as transactions};
pub use crate::queries::txn::producers::Producer;
pub use client::admin::groups::ListedGroup;
pub use client::cluster::{Address, Cluster, CoordinatorType, Dialer, Missing, MissingList};
pub use client::consumer::Position;
pub use client::producer::NewRecord;
pub use wire::own_fields::{CONSOLE_CLIENT_ID, RecentRefusal};
