//! The memory pools.

use host::memory::{Pool, SHARES};

use super::table;

const HEAD: &str = "# Memory

A node sizes its memory pools by the limit of its cgroup, as in a container or with systemd's `MemoryMax` or
`MemoryHigh`. The lowest limit counts, even if it is that of a parent cgroup. The node logs the limit when it starts,
and needs a restart to follow a new one.
[What to set](containers.md#memory) has advice for containers.

## Pools

Each pool gets its share of the limit, but no more than its default size. A pool takes memory only while it is in use.
If you configure the setting in its row, that value wins.
";

const TAIL: &str = "
A node that is only a controller uses the first two rows.

Each pool admits one item that is larger than the pool, such as a huge request, batch or schema. So keep
`socket.request.max.bytes` (100 MiB) and `message.max.bytes` well below the memory limit.

No pool bounds the memory for partitions, groups in use, metadata and connections.
[Sizing a node](../performance.md#sizing-a-node) has what each of them takes.

## Socket buffers

The kernel counts socket buffers against the limit. Each connection to a listener has these two:

| buffer | under 256 MiB | under 2 GiB | without a limit | setting |
|---|---|---|---|---|
| The send buffer holds the bytes in flight, and at most this many more | 128 KiB | 1 MiB | 1 MiB | `socket.send.buffer.bytes` |
| The receive buffer has this size | 256 KiB | tuned by the kernel | tuned by the kernel | `socket.receive.buffer.bytes` |

Below 1 GiB, the fixed receive buffer slows down a producer on a long link. If you have a few such producers, set
`socket.receive.buffer.bytes=-1`.

## When memory runs out

The page cache fills any limit without harm, so the usage that a container reports says little. Compare
`ottla_memory_unreclaimable_bytes` with `ottla_memory_limit_bytes` instead. At four fifths, `ottla cluster health` and
the alert `MemoryRunningOut` warn. The warning affects neither readiness nor `ottla broker can-stop`.

With cgroup v1, the figure includes the kernel's caches of inodes and directories, although the kernel can drop them. If
`process_resident_memory_bytes` is far lower, look at `memory.kmem.usage_in_bytes` before you raise the limit.
";

pub(super) fn page() -> String {
    let rows = Pool::ALL.iter().map(|pool| {
        let default = pool.default_bytes().map_or("no limit".to_owned(), |bytes| format!("{} MiB", bytes >> 20));
        let under = |mib: u64| format!("{} MiB", pool.bytes_within(Some(mib << 20)) >> 20);
        [
            pool.content().to_owned(),
            format!("{}/{SHARES}", pool.shares()),
            under(256),
            under(2048),
            default,
            pool.when_full().to_owned(),
            pool.setting().map(|key| format!("`{key}`")).unwrap_or_default(),
        ]
    });
    let titles = ["pool", "share", "under 256 MiB", "under 2 GiB", "default", "when it is full", "setting"];
    let all_shares: u64 = Pool::ALL.iter().map(|pool| pool.shares()).sum();
    format!("{HEAD}{}\nThe shares add up to {all_shares}/{SHARES} of the limit.{TAIL}", table(titles, rows))
}
