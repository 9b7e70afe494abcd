//! The cluster queries behind the command-line tools, exported for the web console and other programs that display the
//! results themselves. Connect with [`Cluster::open`] or [`connect`]. To get partial results while some nodes are down,
//! call [`Cluster::accept_partial_results`] first. [`Cluster::missing`] then lists what could not be read.

pub use crate::acl::{ListedAcl, acls};
pub use crate::audit::{Audit, AuditedChange, parse_past_time, read as audit};
pub use crate::broker::{ListedBroker, brokers};
pub use crate::clients::{ClientIdentity, ClientList, ConnectedClient, PrincipalTraffic, read as clients};
pub use crate::cluster::health::controllers::{problems as quorum_problems, too_few_voters};
pub use crate::cluster::health::{BusyClient, GroupWarning, busiest_clients, group_warnings, refusals};
pub use crate::cluster::health::{Health, Problem, Severity, check as health};
pub use crate::cluster::quorum::{Quorum, QuorumNode, Role, read as quorum};
pub use crate::commands::{Confirmed, Running, confirm, run};
pub use crate::configs::inherited::{Inherited, inherited as inherited_config};
pub use crate::configs::{
    ComparedConfig, Resource, ResourceType as ConfigResourceType, alter as alter_configs, compared as compared_configs,
    compared_each as compared_configs_of_each,
};
pub use crate::connect::connect;
pub use crate::consume::filter::Filter;
pub use crate::consume::search::{Cursor, FoundHeader, FoundRecord, Origin, Outcome, Search, SearchResult, search};
pub use crate::consume::search::{disordered_partitions, mark_outcomes, parse_position};
pub use crate::consume::sides::{Decoders, Side};
pub use crate::error::ToolError;
pub use crate::escapes::shell_word;
pub use crate::group::describe::{DescribedGroup, groups as described_groups};
pub use crate::group::events::{GroupEvent, events as group_events};
pub use crate::group::in_flight::{DeliveryState, InFlight, RecordsInFlight, in_flight};
pub use crate::group::lag::{Amount, Lag, first_unread_timestamps, lags};
pub use crate::group::list::{ListedGroup, find as find_group, groups};
pub use crate::group::members::Member;
pub use crate::group::offsets::PartitionOffset;
pub use crate::group::streams::{Subtopology, Tasks};
pub use crate::input::properties as read_properties;
pub use crate::inventory::{Extent, Rights, TopicOutline, cluster_rights, extents, group_rights, topic_outline};
pub use crate::mirror::status::{DescribedMirror, MirroredPartition, MirroredTopic, mirrors};
pub use crate::options::Options;
pub use crate::partition::low_throttle::{LowThrottle, low_throttle};
pub use crate::partition::progress::{Copied, Pace, bytes_copied};
pub use crate::partition::state::{
    PartitionState, read_for_display as partitions, read_metadata as partition_states, reassignments,
};
pub use crate::previewed::Previewed;
pub use crate::produce::partitioner::Partitioner;
pub use crate::produce::placement::{WrittenRecord, produce};
pub use crate::report::{Report, write_stdout};
pub use crate::rule::{ListedRule, rules};
pub use crate::schema::client::RegistryClient;
pub use crate::schema::diff::{LineChange, SchemaDiff};
pub use crate::schema::list::{ListedSubject, describable_subjects};
pub use crate::schema::version::{SchemaReference, SchemaVersion};
pub use crate::time::{format_datetime, parse_duration};
pub use crate::topic::describe::{DescribedPartition, DescribedTopic, topic};
pub use crate::topic::producers::{TopicProducer, producers as topic_producers};
pub use crate::topic::retention::{TopicRetention, retentions};
pub use crate::topic::usage::{KeptTopic, Moment, TopicUsage, Usage, of_all as topic_usage};
pub use crate::topic::{ListedTopic, is_internal, topics};
pub use crate::traffic::{BusyConsumer, BusyProducer, PartitionTraffic, Rates, Traffic, TrafficScope};
pub use crate::traffic::{hot_brokers, read as traffic};
pub use crate::txn::blocking::{BlockingTransaction, BlockingTransactions, blocking};
pub use crate::txn::list::{ListedTransaction, all as transactions};
pub use crate::txn::producers::Producer;
pub use crate::units::{config_value, parse_size, plain_number, quota_value};
pub use client::cluster::{Address, Cluster, CoordinatorType, Dialer, Missing, MissingList};
pub use client::consumer::Position;
pub use client::producer::NewRecord;
pub use wire::own_fields::{CONSOLE_CLIENT_ID, RecentRefusal};
