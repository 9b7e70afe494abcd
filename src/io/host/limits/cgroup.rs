//! The memory limit of this process's control group: what a container or a systemd unit may use.

use std::path::Path;

/// Version 1 shows the absence of a limit as a number close to 2^63.
const UNLIMITED: u64 = 1 << 62;

/// Returns the lowest memory limit of the process's group and its ancestors. `root` is the root of the file system.
pub(super) fn memory_limit(root: &Path) -> Option<u64> {
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (mount, file) = match controllers {
            "" => ("sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("sys/fs/cgroup/memory", "memory.limit_in_bytes")
            }
            _ => return None,
        };
        // In a container without a cgroup namespace, the group's own directory is mounted as the topmost one.
        let read = |group: &Path| std::fs::read_to_string(root.join(mount).join(group).join(file)).ok();
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        groups.filter_map(|group| read(group)?.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(limit_of).min().filter(|limit| *limit < UNLIMITED)
}

#[cfg(test)]
mod tests {
    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        let files = files.iter().map(|(name, text)| (format!("sys/fs/cgroup/{name}"), *text));
        for (name, text) in files.chain([("proc/self/cgroup".to_owned(), groups)]) {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        super::memory_limit(root.path())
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
    fn version_1_is_read_inside_and_outside_a_container() {
        let groups = "5:cpu,cpuacct:/x\n4:memory:/docker/id\n0::/\n";
        assert_eq!(limit(groups, &[("memory/memory.limit_in_bytes", "2048\n")]), Some(2048));
        let unlimited = ("memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit(groups, &[unlimited]), None);
        assert_eq!(limit(groups, &[unlimited, ("memory/docker/id/memory.limit_in_bytes", "4096\n")]), Some(4096));
    }
}
