//! The decision logic of mirrors. A mirror replicates topics from another cluster, its *source*, and keeps their
//! offsets. The mirrored topic or partition is called a *copy*. In this crate, "here" means the cluster that holds the
//! copies.
//!
//! A mirror's [`Definition`] and the [`Tag`] of each of its topics are stored as ordinary configs, so Apache Kafka can
//! still read the metadata. The tools send an [`Order`] to a broker, and brokers send a [`Change`] to the controller.

mod acls;
mod changes;
mod comparison;
mod configs;
mod definition;
mod deletes;
mod durability;
pub mod fetcher;
mod field;
mod fit;
mod marks;
mod notices;
mod offsets;
mod orders;
pub mod producer_ids;
mod rules;
mod schemas_origin;
mod second_hand;
mod tag;
mod write_pauses;

pub use acls::{AclChoice, AclScope, AclTopics};
pub use changes::{Change, Changed, ComparedReplica, Leadership, TopicCopy};
pub use comparison::Comparison;
pub use configs::{CombinedConfigs, SourceConfigs, combine_configs, config_changes, independent_changes, tier_warning};
pub use definition::{Definition, Filter, Selection, Settings, check_name};
pub use deletes::{Backlog, DELETE_RETENTION, has_gaps};
pub use durability::{Durability, StricterConfigs, chosen_config};
pub use field::{Fields, Message, Refusal, TAG};
pub use fit::{Contents, Fit, Misfit, Tail, TailSearch};
pub use marks::{Mark, MarkConfig, skipped_to};
pub use notices::{Notice, Subject};
pub use offsets::{GroupOffset, OffsetStep, joined_within};
pub use orders::{
    Answer, MirrorStatus, Order, PartitionStatus, Plan, PlannedTopic, Progress, Remainder, SourceView, TopicStatus,
    Uncopied, Verdict,
};
pub use rules::{forbidding_rule, protecting_rule};
pub use schemas_origin::SchemasOrigin;
pub use second_hand::{describe_copy, is_compacted_copy, source_awaits_comparison};
pub use tag::{State, Tag};
pub use write_pauses::{FirstRecord, WritePauses, sampled_ages_ms};

/// The `client.id` of a mirror at its own cluster, and by default at its source.
pub const CLIENT_ID: &str = "ottla-mirror";
