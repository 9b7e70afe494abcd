//! The limits of this process's control group: what a container or a systemd unit may use.

use std::path::{Path, PathBuf};

use super::MemoryUsage;

/// Version 1 shows the absence of a limit as a number close to 2^63.
const UNLIMITED: u64 = 1 << 62;

/// The lines of `memory.stat` that count unreclaimable memory in version 2. Its line `kernel` would also include the
/// caches of inodes and directories, which the kernel can drop.
const UNRECLAIMABLE_V2: [&str; 8] =
    ["anon", "shmem", "sock", "kernel_stack", "pagetables", "percpu", "vmalloc", "slab_unreclaimable"];
const UNRECLAIMABLE_V1: [&str; 2] = ["total_rss", "total_shmem"];

/// Returns the lowest memory limit of the process's cgroup and its ancestors. `root` is the root of the file system.
pub(super) fn memory_limit(root: &Path) -> Option<u64> {
    limiting_group(root).map(|(limit, _)| limit)
}

/// Returns the usage of the group with the lowest limit. It includes the other processes that share this limit.
pub(super) fn memory_usage(root: &Path) -> Option<MemoryUsage> {
    let (limit, group) = limiting_group(root)?;
    let unreclaimable = if group.join("memory.max").exists() {
        statistic(&group, &UNRECLAIMABLE_V2)?
    } else {
        // Version 1 does not tell which part of the kernel's memory is reclaimable, so count all of it.
        let kernel = number(&group, "memory.kmem.usage_in_bytes").unwrap_or(0);
        let sockets = number(&group, "memory.kmem.tcp.usage_in_bytes").unwrap_or(0);
        statistic(&group, &UNRECLAIMABLE_V1)? + kernel + sockets
    };
    Some(MemoryUsage { limit, unreclaimable })
}

/// Returns the lowest memory limit, and the topmost group that has it.
fn limiting_group(root: &Path) -> Option<(u64, PathBuf)> {
    let from_the_top = directories(root, "memory").into_iter().rev();
    let limited = from_the_top.filter_map(|group| Some((limit_of(&group)?, group)));
    limited.min_by_key(|(limit, _)| *limit).filter(|(limit, _)| *limit < UNLIMITED)
}

fn limit_of(group: &Path) -> Option<u64> {
    // Above `memory.high`, the kernel kills nothing, but slows the group down until it has freed memory. A node that
    // stalls like that is of no more use than a dead one, so the lower of the two limits of version 2 counts.
    let of_version_2 = ["memory.max", "memory.high"].into_iter().filter_map(|file| number(group, file)).min();
    // In version 1, a container does not see the directories of its ancestors, but `hierarchical_memory_limit` includes
    // their limits. Amazon ECS limits a task in this way.
    of_version_2
        .or_else(|| statistic(group, &["hierarchical_memory_limit"]))
        .or_else(|| number(group, "memory.limit_in_bytes"))
}

/// Returns the sum of these lines of a group's `memory.stat`; `None` if it has none of them.
fn statistic(group: &Path, names: &[&str]) -> Option<u64> {
    let text = std::fs::read_to_string(group.join("memory.stat")).ok()?;
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    let values = lines.filter(|(name, _)| names.contains(name)).filter_map(|(_, value)| value.parse().ok());
    values.reduce(u64::saturating_add)
}

/// Returns the number of processors, with a fractional CPU quota rounded up. `whole` is the standard library's count,
/// which rounds down. A quota of 1.9 would then give one worker thread, which could use only about half of the quota.
pub(super) fn round_up_processors(root: &Path, whole: usize) -> usize {
    let quota = directories(root, "cpu").iter().filter_map(|group| cpu_quota(group)).min();
    let has_fraction = quota == Some(whole as u64 + 1);
    if has_fraction && allowed_processors(root) > Some(whole) { whole + 1 } else { whole }
}

/// Returns a group's CPU quota in processors, rounded up.
fn cpu_quota(group: &Path) -> Option<u64> {
    let (quota, period): (u64, u64) = match std::fs::read_to_string(group.join("cpu.max")) {
        Ok(text) => {
            let (quota, period) = text.trim().split_once(' ')?;
            (quota.parse().ok()?, period.parse().ok()?)
        }
        Err(_) => (number(group, "cpu.cfs_quota_us")?, number(group, "cpu.cfs_period_us")?),
    };
    Some(quota.div_ceil(period.max(1)))
}

/// Returns the number of processors in the process's affinity mask.
fn allowed_processors(root: &Path) -> Option<usize> {
    let status = std::fs::read_to_string(root.join("proc/self/status")).ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed:"))?;
    Some(mask.chars().filter_map(|digit| digit.to_digit(16)).map(|bits| bits.count_ones() as usize).sum())
}

/// Returns the directories of the process's group and its ancestors, in version 2 and for `controller` in version 1.
fn directories(root: &Path, controller: &str) -> Vec<PathBuf> {
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut directories = Vec::new();
    for (controllers, group) in groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')) {
        let mut mount = root.join("sys/fs/cgroup");
        if controllers.split(',').any(|name| name == controller) {
            mount.push(controller);
        } else if !controllers.is_empty() {
            continue;
        }
        // In a container without a cgroup namespace, the group's own directory is mounted as the topmost one.
        directories.extend(Path::new(group.trim_start_matches('/')).ancestors().map(|group| mount.join(group)));
    }
    directories
}

fn number(group: &Path, file: &str) -> Option<u64> {
    std::fs::read_to_string(group.join(file)).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    fn root_with(groups: &str, files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let files = files.iter().map(|(name, text)| (format!("sys/fs/cgroup/{name}"), *text));
        for (name, text) in files.chain([("proc/self/cgroup".to_owned(), groups)]) {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        root
    }

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        super::memory_limit(root_with(groups, files).path())
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        assert_eq!(limit("0::/\n", &[("memory.max", "1024\n")]), Some(1024));
        assert_eq!(limit("0::/\n", &[("memory.max", "max\n")]), None);
        let nested = [("a/memory.max", "500\n"), ("a/b/memory.max", "max\n"), ("a/b/c/memory.max", "900\n")];
        assert_eq!(limit("0::/a/b/c\n", &nested), Some(500));
        assert_eq!(limit("0::/other\n", &nested), None);
    }

    #[test]
    fn the_threshold_for_throttling_is_a_limit_too() {
        for (max, high, expected) in
            [("max", "500", Some(500)), ("900", "500", Some(500)), ("400", "500", Some(400)), ("max", "max", None)]
        {
            assert_eq!(limit("0::/\n", &[("memory.max", max), ("memory.high", high)]), expected, "{max} {high}");
        }
        let slice = [("a/memory.max", "max\n"), ("a/memory.high", "500\n"), ("a/memory.stat", "anon 100\n")];
        let unit = [("a/b/memory.max", "900\n"), ("a/b/memory.high", "max\n"), ("a/b/memory.stat", "anon 1\n")];
        let usage = super::memory_usage(root_with("0::/a/b\n", &[slice, unit].concat()).path());
        assert_eq!(usage, Some(super::MemoryUsage { limit: 500, unreclaimable: 100 }));
    }

    #[test]
    fn version_1_is_read_inside_and_outside_a_container() {
        let groups = "5:cpu,cpuacct:/x\n4:memory:/docker/id\n0::/\n";
        assert_eq!(limit(groups, &[("memory/memory.limit_in_bytes", "2048\n")]), Some(2048));
        let unlimited = ("memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit(groups, &[unlimited]), None);
        assert_eq!(limit(groups, &[unlimited, ("memory/docker/id/memory.limit_in_bytes", "4096\n")]), Some(4096));
    }

    #[test]
    fn version_1_shows_the_limit_of_a_hidden_parent() {
        let own = ("memory/memory.limit_in_bytes", "9223372036854771712\n");
        let statistics = ("memory/memory.stat", "rss 1\nhierarchical_memory_limit 4096\n");
        assert_eq!(limit("4:memory:/ecs/task/container\n", &[own, statistics]), Some(4096));
    }

    #[test]
    fn the_usage_is_that_of_the_limiting_group_without_caches() {
        let usage = |groups: &str, files: &[(&str, &str)]| {
            super::memory_usage(root_with(groups, files).path()).map(|usage| (usage.unreclaimable, usage.limit))
        };
        let of_parent = "anon 100\nfile 700\nkernel 55\nsock 20\nslab_reclaimable 50\nslab_unreclaimable 5\n";
        let own = [("a/b/memory.max", "max\n"), ("a/b/memory.stat", "anon 1\n")];
        let parent = [("a/memory.max", "900\n"), ("a/memory.stat", of_parent)];
        assert_eq!(usage("0::/a/b\n", &[own, parent].concat()), Some((125, 900)));
        assert_eq!(usage("0::/a/b\n", &own), None);
        let version_1 = [
            ("memory/memory.stat", "rss 1\nhierarchical_memory_limit 900\ntotal_cache 700\ntotal_rss 100\n"),
            ("memory/memory.kmem.usage_in_bytes", "5\n"),
            ("memory/memory.kmem.tcp.usage_in_bytes", "20\n"),
        ];
        assert_eq!(usage("4:memory:/\n", &version_1), Some((125, 900)));
    }

    #[test]
    fn a_cpu_quota_is_rounded_up_within_the_affinity_mask() {
        let processors = |groups: &str, files: &[(&str, &str)], whole| {
            let root = root_with(groups, files);
            std::fs::write(root.path().join("proc/self/status"), "Name:\tx\nCpus_allowed:\t01,0000000e\n").unwrap();
            super::round_up_processors(root.path(), whole)
        };
        for (quota, whole, expected) in [("50", 1, 1), ("190", 1, 2), ("200", 2, 2), ("450", 4, 4), ("max", 4, 4)] {
            let quota = format!("{quota} 100\n");
            let files = [("a/cpu.max", quota.as_str()), ("a/b/cpu.max", "900 100\n")];
            assert_eq!(processors("0::/a/b\n", &files, whole), expected, "{quota}");
        }
        for (quota, expected) in [("250\n", 3), ("-1\n", 2)] {
            let files = [("cpu/cpu.cfs_quota_us", quota), ("cpu/cpu.cfs_period_us", "100\n")];
            assert_eq!(processors("5:cpu,cpuacct:/x\n", &files, 2), expected);
        }
    }
}
