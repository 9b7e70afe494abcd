//! The sizes of a node's memory pools. Under a cgroup's memory limit they shrink, so that a burst of requests does
//! not make the kernel kill the node.

use config::NodeConfig;

/// Each pool gets at most the memory limit divided by this number. A combined node has five pools: for the requests and
/// the responses of the broker, for those of the controller, and for the cleaner. The remaining memory is for
/// partitions, groups, metadata and the page cache.
const SHARE: u64 = 10;
const CLEANER_KEY: &str = "log.cleaner.dedupe.buffer.size";

/// The sizes of the pools, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pools {
    /// Requests that are being read or handled (`queued.max.request.bytes`).
    pub requests: u64,
    /// Responses that clients have not read yet.
    pub responses: u64,
    /// The offset maps of all cleaner threads (`log.cleaner.dedupe.buffer.size`).
    pub cleaner: u64,
}

impl Pools {
    /// Returns the sizes for this process.
    pub fn of(config: &NodeConfig) -> Self {
        Self::within(config, host::limits::memory())
    }

    /// Returns the sizes under a memory limit. A size that the configuration sets is used as it is.
    fn within(config: &NodeConfig, limit: Option<u64>) -> Self {
        let fit = |default: u64| limit.map_or(default, |limit| default.min(limit / SHARE));
        let requests = u64::try_from(config.socket.queued_max_request_bytes).ok().filter(|bytes| *bytes > 0);
        let cleaner = u64::try_from(config.logs.cleaner_dedupe_buffer_size).unwrap_or(0);
        Self {
            requests: requests.unwrap_or_else(|| fit(net::DEFAULT_POOL_BYTES)),
            responses: fit(net::DEFAULT_POOL_BYTES),
            cleaner: if config.settings().contains_key(CLEANER_KEY) { cleaner } else { fit(cleaner) },
        }
    }

    /// Logs the sizes if the process has a memory limit.
    pub fn log(config: &NodeConfig) {
        let Some(limit) = host::limits::memory() else { return };
        let Self { requests, responses, cleaner } = Self::of(config);
        let [limit, requests, responses, cleaner] = [limit, requests, responses, cleaner].map(|bytes| bytes >> 20);
        tracing::info!(
            "the memory limit is {limit} MiB: {requests} MiB for requests, {responses} MiB for responses, \
             {cleaner} MiB for the cleaner"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mebibytes(overrides: &[(&str, &str)], limit: Option<u64>) -> [u64; 3] {
        let mut settings = config::preset::single_node();
        settings.extend(overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        let pools = Pools::within(&NodeConfig::from_settings(settings).unwrap(), limit.map(|limit| limit << 20));
        [pools.requests, pools.responses, pools.cleaner].map(|bytes| bytes >> 20)
    }

    #[test]
    fn pools_shrink_with_the_limit_unless_they_are_configured() {
        assert_eq!(mebibytes(&[], None), [256, 256, 128]);
        assert_eq!(mebibytes(&[], Some(8_000)), [256, 256, 128]);
        assert_eq!(mebibytes(&[], Some(500)), [50, 50, 50]);
        let configured = [("queued.max.request.bytes", "209715200"), (CLEANER_KEY, "134217728")];
        assert_eq!(mebibytes(&configured, Some(500)), [200, 50, 128]);
    }
}
