//! The table of a node's memory pools. `docs/reference/memory.md` is generated from it.

/// A memory limit is divided into this many equal shares. With a limit of 2 GiB, a share has 32 MiB.
pub const SHARES: u64 = 64;

const MIB: u64 = 1 << 20;

struct Row {
    shares: u64,
    default_bytes: Option<u64>,
    setting: Option<&'static str>,
    content: &'static str,
    when_full: &'static str,
}

macro_rules! pools {
    ($($pool:ident $shares:literal, $default_bytes:expr, $setting:expr, $content:literal, $when_full:literal;)*) => {
        /// A pool, cache or queue that is counted in bytes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Pool {
            $(#[doc = $content] $pool,)*
        }

        impl Pool {
            /// All pools.
            pub const ALL: &[Self] = &[$(Self::$pool),*];

            fn row(self) -> Row {
                match self {
                    $(Self::$pool => Row {
                        shares: $shares,
                        default_bytes: $default_bytes,
                        setting: $setting,
                        content: $content,
                        when_full: $when_full,
                    },)*
                }
            }
        }
    };
}

// The columns are: shares of the limit, default size, the setting that overrides both, content, and effect when full.
pools! {
    Requests 6, Some(256 * MIB), Some("queued.max.request.bytes"),
        "Requests that are being read or handled, or that wait for fsync",
        "Clients wait. Requests over 2 MiB get at most five eighths of the pool";
    Responses 3, Some(256 * MIB), None,
        "Unsent responses, except for records that are sent from files",
        "Clients that have not read for five seconds are disconnected";
    ControllerRequests 2, Some(256 * MIB), Some("queued.max.request.bytes"),
        "Requests to the controller of a node that is also a broker",
        "Other nodes wait";
    ControllerResponses 1, Some(256 * MIB), None,
        "Unsent responses of that controller",
        "Nodes that have not read for five seconds are disconnected";
    FollowerFetches 2, None, Some("replica.fetch.response.max.bytes"),
        "The responses to all fetches of followers",
        "Each fetch asks for fewer bytes";
    FollowerBuffers 2, Some(64 * MIB), None,
        "Free buffers that followers keep for their next responses",
        "Buffers are freed";
    Cleaner 4, Some(128 * MIB), Some("log.cleaner.dedupe.buffer.size"),
        "The offset maps of the log cleaner",
        "A compaction takes more passes";
    ProducerIds 6, Some(256_000_000), Some("ottla.producer.ids.budget"),
        "Producer ids, at 256 bytes each",
        "Idle ids [expire early](limits.md#producer-ids)";
    KeptOffsets 1, None, None,
        "The offsets that are kept for groups that have been idle for over seven days",
        "Groups that ran only once [lose their offsets](limits.md#offsets-of-idle-groups). Other groups may exceed the pool";
    TierCache 4, Some(128 * MIB), Some("ottla.remote.storage.cache.bytes"),
        "The cache of remote segments",
        "The least recently used content is dropped";
    TierDownloads 1, None, None,
        "Running downloads from remote storage",
        "Downloads wait";
    // This pool must be twice as large as `Responses`. Clients that stop reading are disconnected only when that pool
    // is full, and until then they hold the memory of their remote records.
    TierReads 6, Some(512 * MIB), None,
        "Records from remote storage, until they have been sent",
        "Responses have fewer remote partitions, and then reads wait in line. Local partitions do not wait";
    TierUploads 4, None, Some("remote.log.manager.copier.thread.pool.size"),
        "Uploads to remote storage, at two parts of 8 MiB each",
        "Fewer segments are uploaded at once";
    MirrorFetches 2, None, None,
        "The responses to all fetches of mirrors",
        "Each fetch asks for fewer bytes";
    Schemas 8, Some(256 * MIB), None,
        "The schemas of the registry",
        "New versions are refused. Stored schemas are always loaded";
    RegistryParsing 2, Some(272 * MIB), None,
        "Schemas that the registry parses, and lists that it builds",
        "A request waits up to five seconds, and then gets the retriable error 50002";
    RegistryTransfers 1, Some(120 * MIB), None,
        "The bodies of requests to the registry, and its unread answers",
        "A request gets the retriable error 50002";
    Searches 1, Some(128 * MIB), None,
        "The console's searches for records, at 32 MiB each",
        "Searches wait for each other";
    Metrics 2, Some(64 * MIB), None,
        "Unsent pages of metrics",
        "Scrapes wait. If the lag metrics alone would exceed the pool, groups are omitted, first those without members";
}

impl Pool {
    /// Returns the size of the pool in this process. The caller must let the pool's [setting](Self::setting) override
    /// it.
    pub fn bytes(self) -> usize {
        self.bytes_within(crate::limits::memory())
    }

    /// Returns the size of the pool under a memory limit: its share of the limit, but no more than its default.
    pub fn bytes_within(self, limit: Option<u64>) -> usize {
        let share = limit.map_or(u64::MAX, |limit| limit / SHARES * self.shares());
        let bytes = share.min(self.default_bytes().unwrap_or(u64::MAX));
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Returns how many of the [`SHARES`] of a memory limit the pool may take.
    pub fn shares(self) -> u64 {
        self.row().shares
    }

    /// Returns the size without a memory limit; `None` if only the number of the pool's users bounds it then.
    pub fn default_bytes(self) -> Option<u64> {
        self.row().default_bytes
    }

    /// Returns the configuration key that overrides the size.
    pub fn setting(self) -> Option<&'static str> {
        self.row().setting
    }

    /// Returns what the pool holds, for the manual.
    pub fn content(self) -> &'static str {
        self.row().content
    }

    /// Returns what happens when the pool is full, for the manual.
    pub fn when_full(self) -> &'static str {
        self.row().when_full
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_pools_together_leave_room_for_the_process() {
        for limit in [128 * MIB, 256 * MIB, 2048 * MIB, 65_536 * MIB] {
            let all: usize = Pool::ALL.iter().map(|pool| pool.bytes_within(Some(limit))).sum();
            assert!(all as u64 <= limit / 12 * 11, "the pools take {all} of {limit} bytes");
        }
    }

    #[test]
    fn the_limit_of_the_chart_shrinks_neither_the_registry_nor_the_caches() {
        for pool in [Pool::Schemas, Pool::TierCache, Pool::Cleaner, Pool::FollowerBuffers, Pool::Metrics] {
            assert_eq!(pool.bytes_within(Some(2048 * MIB)), pool.bytes_within(None), "{pool:?}");
        }
    }

    #[test]
    fn clients_that_stop_reading_cannot_hold_most_of_the_memory_for_remote_reads() {
        for limit in [Some(256 * MIB), Some(4096 * MIB), Some(65_536 * MIB), None] {
            assert!(Pool::TierReads.bytes_within(limit) >= 2 * Pool::Responses.bytes_within(limit), "{limit:?}");
        }
    }

    #[test]
    fn the_settings_exist_and_have_the_same_defaults() {
        let key = |name| config::keys(config::Scope::Broker).chain(config::own_keys()).find(|key| key.name == name);
        for pool in Pool::ALL {
            let Some(name) = pool.setting() else { continue };
            let default = key(name).unwrap().default_value().unwrap().as_i64().unwrap();
            if matches!(pool, Pool::Cleaner | Pool::TierCache) {
                assert_eq!(pool.default_bytes(), Some(default as u64), "{name}");
            }
        }
    }
}
