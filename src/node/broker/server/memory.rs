//! Keeps a node within the memory limit of its cgroup: sizes what the node's configuration may override, and warns
//! before the kernel kills the node. [`host::memory`] has the table of all pools.

use std::time::Duration;

use config::NodeConfig;
use host::limits::MemoryUsage;
use host::memory::Pool;
use host::net::SocketOptions;
use host::task::Worker;
use host::troubles::{Held, Trouble};
use net::PoolSizes;

const KIB: u64 = 1 << 10;
/// Below this memory limit, receive buffers have a fixed size.
const SMALL_LIMIT: u64 = 1 << 30;
/// The warning begins when this much of the limit cannot be reclaimed. It ends at a lower mark, so that it does not
/// come and go with each request.
const WARNING_PERCENT: u64 = 80;
const ALL_CLEAR_PERCENT: u64 = 75;
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the memory for the requests and responses of the node's main listeners.
pub fn listener_pools(config: &NodeConfig, limit: Option<u64>) -> PoolSizes {
    pools(config, limit, Pool::Requests, Pool::Responses)
}

/// Returns the memory for the requests and responses of the controller's listeners.
pub fn controller_pools(config: &NodeConfig, limit: Option<u64>) -> PoolSizes {
    if !config.is_broker {
        return listener_pools(config, limit);
    }
    pools(config, limit, Pool::ControllerRequests, Pool::ControllerResponses)
}

fn pools(config: &NodeConfig, limit: Option<u64>, requests: Pool, responses: Pool) -> PoolSizes {
    let configured = u64::try_from(config.socket.queued_max_request_bytes).ok().filter(|bytes| *bytes > 0);
    PoolSizes {
        requests: configured.unwrap_or(requests.bytes_within(limit) as u64),
        responses: responses.bytes_within(limit) as u64,
    }
}

/// Returns the memory for the offset maps of all cleaner threads.
pub fn cleaner_bytes(config: &NodeConfig, limit: Option<u64>) -> u64 {
    if config.settings().contains_key("log.cleaner.dedupe.buffer.size") {
        return u64::try_from(config.logs.cleaner_dedupe_buffer_size).unwrap_or(0);
    }
    Pool::Cleaner.bytes_within(limit) as u64
}

/// Returns the options for the sockets of the node's listeners. Their buffers count against the limit of a cgroup.
///
/// Kafka's fixed buffers of 100 KiB allow only 2 MB/s on a link with a round trip of 50 ms. So unless a size is
/// configured, we let the kernel tune the send buffer to the link, and limit only the bytes that wait behind those in
/// flight. No such limit exists for the receive buffer, which therefore gets a fixed size if memory is short.
pub fn socket_options(config: &NodeConfig, limit: Option<u64>) -> SocketOptions {
    let limit = limit.unwrap_or(u64::MAX);
    let mut options = SocketOptions {
        listen_backlog: config.socket.listen_backlog_size,
        send_buffer_bytes: -1,
        receive_buffer_bytes: -1,
        max_unsent_bytes: None,
    };
    if config.settings().contains_key("socket.send.buffer.bytes") {
        options.send_buffer_bytes = config.socket.send_buffer_bytes;
    }
    if options.send_buffer_bytes <= 0 {
        // Allow 1 MiB if memory permits. With less, a link with a round trip of 50 ms is slower under TCP BBR.
        options.max_unsent_bytes = Some((limit / 2048).clamp(128 * KIB, 1024 * KIB) as u32);
    }
    if config.settings().contains_key("socket.receive.buffer.bytes") {
        options.receive_buffer_bytes = config.socket.receive_buffer_bytes;
    } else if limit < SMALL_LIMIT {
        options.receive_buffer_bytes = (limit / 1024).max(100 * KIB) as i32;
    }
    options
}

/// Logs the memory limit, if the process has one.
pub fn log_limit() {
    if let Some(limit) = host::limits::memory() {
        let mib = limit >> 20;
        tracing::info!("the memory limit is {mib} MiB, and the pools are sized by it; see docs/reference/memory.md");
    }
}

/// Starts the task that warns when memory runs out, if the process has a memory limit.
pub fn watch() -> Option<Worker> {
    host::limits::memory()?;
    Some(Worker::restarted("memory", |_| async {
        let mut warning = None;
        loop {
            // Read on this thread: the files of a cgroup are not on a disk.
            update_warning(&mut warning, host::limits::memory_usage());
            host::task::sleep_about(CHECK_INTERVAL).await;
        }
    }))
}

fn update_warning(warning: &mut Option<Held>, usage: Option<MemoryUsage>) {
    let percent = if warning.is_some() { ALL_CLEAR_PERCENT } else { WARNING_PERCENT };
    let Some(usage) = usage.filter(|usage| usage.unreclaimable >= usage.limit / 100 * percent) else {
        *warning = None;
        return;
    };
    let cause =
        format!("{} of its {} MiB are in use, without the page cache", usage.unreclaimable >> 20, usage.limit >> 20);
    if warning.is_none() {
        tracing::warn!("this node {}: {cause}", Trouble::Memory.what());
    }
    Trouble::Memory.keep(warning, "", cause);
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn config(overrides: &[(&str, &str)]) -> NodeConfig {
        let mut settings = config::preset::single_node();
        settings.extend(overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        NodeConfig::from_settings(settings).unwrap()
    }

    #[test]
    fn pools_shrink_with_the_limit_unless_they_are_configured() {
        let mebibytes = |overrides: &[(&str, &str)], limit| {
            let config = config(overrides);
            let PoolSizes { requests, responses } = listener_pools(&config, limit);
            let of_controller = controller_pools(&config, limit).requests;
            [requests, responses, of_controller, cleaner_bytes(&config, limit)].map(|bytes| bytes / MIB)
        };
        assert_eq!(mebibytes(&[], None), [256, 256, 256, 128]);
        assert_eq!(mebibytes(&[], Some(8192 * MIB)), [256, 256, 256, 128]);
        assert_eq!(mebibytes(&[], Some(512 * MIB)), [48, 24, 16, 32]);
        let configured = [("queued.max.request.bytes", "209715200"), ("log.cleaner.dedupe.buffer.size", "134217728")];
        assert_eq!(mebibytes(&configured, Some(512 * MIB)), [200, 24, 200, 128]);
    }

    #[test]
    fn socket_buffers_get_a_fixed_size_only_if_it_is_configured_or_memory_is_short() {
        let sizes = |overrides: &[(&str, &str)], limit| {
            let options = socket_options(&config(overrides), limit);
            (options.send_buffer_bytes, options.max_unsent_bytes, options.receive_buffer_bytes)
        };
        assert_eq!(sizes(&[], None), (-1, Some(1 << 20), -1));
        assert_eq!(sizes(&[], Some(2048 * MIB)), (-1, Some(1 << 20), -1));
        assert_eq!(sizes(&[], Some(1024 * MIB)), (-1, Some(512 << 10), -1));
        assert_eq!(sizes(&[], Some(256 * MIB)), (-1, Some(128 << 10), 256 << 10));
        let configured = [("socket.send.buffer.bytes", "4000000"), ("socket.receive.buffer.bytes", "-1")];
        assert_eq!(sizes(&configured, Some(256 * MIB)), (4_000_000, None, -1));
    }

    #[test]
    fn the_warning_begins_at_four_fifths_and_ends_below_three_quarters() {
        let mut warning = None;
        let warnings = [790, 800, 760, 740, 790].map(|mib| {
            update_warning(&mut warning, Some(MemoryUsage { limit: 1000 * MIB, unreclaimable: mib * MIB }));
            warning.is_some()
        });
        assert_eq!(warnings, [false, true, true, false, false]);
        assert!(Trouble::Memory.is_warning());
    }
}
