//! The number of fetchers, and the memory for their responses.

use config::NodeConfig;
use host::memory::{Division, Pool};

const PROCESSORS_PER_FETCHER: usize = 8;
/// The default is capped, because each fetcher takes a connection and a fetch session on its leader.
const MAX_DEFAULT_FETCHERS: usize = 4;
/// The memory limit divided by this size caps the default number of fetchers per leader, because every fetcher may hold
/// a full response in memory. The result is then rounded up, so that each log directory has at least one fetcher. The
/// number of processors alone would be a poor guide, because a container with little memory may see all processors of
/// its host.
const MEMORY_PER_FETCHER: u64 = 1 << 30;

/// Returns the default of `num.replica.fetchers` on this host. Like a configured value, it is the number of fetchers
/// for each leader and log directory.
pub fn default_fetchers(config: &NodeConfig) -> i32 {
    fetchers(config, host::task::processors(), host::limits::memory())
}

fn fetchers(config: &NodeConfig, processors: usize, memory_limit: Option<u64>) -> i32 {
    let mut per_leader = (processors / PROCESSORS_PER_FETCHER).min(MAX_DEFAULT_FETCHERS);
    if let Some(limit) = memory_limit {
        per_leader = per_leader.min((limit / MEMORY_PER_FETCHER) as usize);
    }
    per_leader.div_ceil(config.log_dirs.len()).max(1) as i32
}

/// Returns the memory for the responses of all fetchers. A configured size of a response is not lowered.
pub(super) fn response_memory(config: &NodeConfig) -> Division {
    let is_configured = config.settings().contains_key("replica.fetch.response.max.bytes");
    Division::new(if is_configured { usize::MAX } else { Pool::FollowerFetches.bytes() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(key: &str, value: &str) -> NodeConfig {
        let mut settings = config::preset::single_node();
        settings.insert(key.to_owned(), value.to_owned());
        NodeConfig::from_settings(settings).unwrap()
    }

    #[test]
    fn the_default_follows_processors_memory_and_log_directories() {
        let one_dir = config("log.dirs", "/a");
        assert_eq!([1, 15, 16, 24, 32, 192].map(|processors| fetchers(&one_dir, processors, None)), [1, 1, 2, 3, 4, 4]);
        assert_eq!([256, 2048, 65536].map(|mib| fetchers(&one_dir, 64, Some(mib << 20))), [1, 2, 4]);
        assert_eq!(["/a,/b", "/a,/b,/c,/d,/e"].map(|dirs| fetchers(&config("log.dirs", dirs), 64, None)), [2, 1]);
    }
}
