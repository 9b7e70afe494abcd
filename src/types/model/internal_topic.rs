//! The topics that brokers create for themselves.

/// A topic in which brokers keep their own state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InternalTopic {
    /// Groups and their committed offsets.
    Offsets,
    /// Transactions.
    Transactions,
    /// The state of share partitions.
    ShareState,
    /// The segments in remote storage.
    RemoteLogMetadata,
    /// The schemas of the schema registry. If the brokers run no registry, this is an ordinary topic.
    Schemas,
}

impl InternalTopic {
    /// The internal topics that Apache Kafka has too.
    pub const ALL: [Self; 4] = [Self::Offsets, Self::Transactions, Self::ShareState, Self::RemoteLogMetadata];

    /// The replication factor that internal topics should have, given enough brokers. It is Kafka's default for them.
    pub const REPLICAS: usize = 3;

    /// The settings of a broker that give a new internal topic its replication factor.
    pub const REPLICATION_FACTOR_KEYS: [&str; 3] = [
        Self::Offsets.replication_factor_key(),
        Self::Transactions.replication_factor_key(),
        Self::ShareState.replication_factor_key(),
    ];

    /// Returns [`Self::ALL`] and [`Self::Schemas`].
    pub fn with_schemas() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().chain([Self::Schemas])
    }

    /// As [`Self::named`], but also finds [`Self::Schemas`].
    pub fn named_or_schemas(name: &str) -> Option<Self> {
        Self::with_schemas().find(|topic| topic.name() == name)
    }

    /// Returns the name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Offsets => "__consumer_offsets",
            Self::Transactions => "__transaction_state",
            Self::ShareState => "__share_group_state",
            Self::RemoteLogMetadata => "__remote_log_metadata",
            Self::Schemas => "_schemas",
        }
    }

    /// Returns the broker setting that determines this topic's replication factor.
    pub const fn replication_factor_key(self) -> &'static str {
        match self {
            Self::Offsets | Self::Schemas => "offsets.topic.replication.factor",
            Self::Transactions => "transaction.state.log.replication.factor",
            Self::ShareState => "share.coordinator.state.topic.replication.factor",
            Self::RemoteLogMetadata => "rlmm.config.remote.log.metadata.topic.replication.factor",
        }
    }

    /// Returns the topic in [`Self::ALL`] that has this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|topic| topic.name() == name)
    }

    /// Returns the number of replicas that this topic should have in a cluster with this many registered brokers.
    pub fn expected_replicas(self, brokers: usize) -> usize {
        if self == Self::Schemas && brokers < Self::REPLICAS { 1 } else { Self::REPLICAS.min(brokers) }
    }

    /// Returns true if only coordinators write to this topic. Kafka's protocol calls only those topics internal.
    pub fn has_coordinators(self) -> bool {
        !matches!(self, Self::RemoteLogMetadata | Self::Schemas)
    }
}
