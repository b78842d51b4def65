//! Reads the process's memory and its limit from `/proc`, and from its cgroups (v1 or v2).

use std::fs::read_to_string;
use std::path::Path;

/// The kernel's memory for an idle TCP connection: the socket with its inode, file and epoll entry. It is an estimate, because a
/// cgroup reports this memory together with caches that the kernel can reclaim.
const CONNECTION_BYTES: u64 = 4 * 1024;
/// cgroup v1 reports a larger number than this if there is no limit.
const UNLIMITED: u64 = 1 << 62;

/// The names that differ between the versions of cgroups.
struct Hierarchy {
    /// As in `/proc/self/cgroup`. It is also the directory in `/sys/fs/cgroup`.
    controller: &'static str,
    limit_files: &'static [&'static str],
    /// The keys in `memory.stat` of the memory that cannot be reclaimed.
    used_keys: &'static [&'static str],
}

const HIERARCHIES: [Hierarchy; 2] = [
    Hierarchy {
        controller: "memory",
        limit_files: &["memory.limit_in_bytes"],
        used_keys: &["total_rss", "total_shmem"],
    },
    Hierarchy {
        controller: "",
        limit_files: &["memory.max", "memory.high"],
        used_keys: &["anon", "shmem", "sock"],
    },
];

/// The kernel's view of the process, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    /// Its anonymous memory, resident or swapped out, and the kernel's memory for its connections.
    pub occupied: u64,
    /// The most that it can occupy beside the other processes of the machine and of its cgroups.
    pub limit: u64,
}

/// Reads the files below `root`. Returns `None` if the system does not have them.
pub(super) fn read(root: &Path, connections: u64) -> Option<Reading> {
    let status = read_to_string(root.join("proc/self/status")).ok()?;
    let resident = field(&status, "RssAnon:")? * 1024;
    let heap = resident + field(&status, "VmSwap:").unwrap_or(0) * 1024;
    let occupied = heap + connections * CONNECTION_BYTES;

    let machine = read_to_string(root.join("proc/meminfo")).ok()?;
    let total = field(&machine, "MemTotal:")? * 1024;
    let used = total.saturating_sub(field(&machine, "MemAvailable:")? * 1024);
    let machine_limit = left_by_others(total, used.saturating_sub(occupied));
    let cgroups = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limit = HIERARCHIES
        .iter()
        .filter_map(|hierarchy| hierarchy.lowest_limit(root, &cgroups, resident))
        .fold(machine_limit, u64::min);
    Some(Reading { occupied, limit })
}

impl Hierarchy {
    /// The lowest limit of the process's cgroup and its ancestors. A container may see its cgroup's full path, and have it
    /// mounted as the root. Then only the last ancestor exists.
    fn lowest_limit(&self, root: &Path, cgroups: &str, resident: u64) -> Option<u64> {
        let path = cgroups.lines().find_map(|line| {
            let (controller, path) = line.split_once(':')?.1.split_once(":/")?;
            (controller == self.controller).then_some(path)
        })?;
        let mount = root.join("sys/fs/cgroup").join(self.controller);
        Path::new(path)
            .ancestors()
            .filter_map(|cgroup| self.limit(&mount.join(cgroup), resident))
            .min()
    }

    /// The limit of one cgroup, minus everything in it but this process's `resident` bytes.
    fn limit(&self, directory: &Path, resident: u64) -> Option<u64> {
        let read = |file: &str| read_to_string(directory.join(file)).ok();
        let limit = self
            .limit_files
            .iter()
            .filter_map(|file| read(file)?.trim().parse::<u64>().ok())
            .min()
            .filter(|limit| *limit < UNLIMITED)?;
        let stat = read("memory.stat").unwrap_or_default();
        let used: u64 = self
            .used_keys
            .iter()
            .filter_map(|key| field(&stat, key))
            .sum();
        Some(left_by_others(limit, used.saturating_sub(resident)))
    }
}

/// The part of `total` that other processes leave, but at least half. Their memory may be a cache, such as that of ZFS, or can be
/// swapped out, and a small server cannot relieve a crowded machine by refusing its users.
fn left_by_others(total: u64, used_by_others: u64) -> u64 {
    total - used_by_others.min(total / 2)
}

/// The number in the line that starts with the word `key`.
fn field(text: &str, key: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| *word == key)?;
        words.next()?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit of a process with 1,024,000 resident bytes, on a machine that has nine times as many available.
    fn limit(name: &str, cgroups: &str, files: &[(&str, &str)]) -> u64 {
        let root = std::env::temp_dir().join(format!("eider-memory-{name}-{}", std::process::id()));
        let write = |path: &str, text: &str| {
            std::fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            std::fs::write(root.join(path), text).unwrap();
        };
        write(
            "proc/self/status",
            "RssAnon:\t 1000 kB\nRssFile:\t 500 kB\n",
        );
        write(
            "proc/meminfo",
            "MemTotal: 12000 kB\nMemAvailable: 9000 kB\n",
        );
        write("proc/self/cgroup", cgroups);
        for (path, text) in files {
            write(&format!("sys/fs/cgroup/{path}"), text);
        }
        let reading = read(&root, 0);
        std::fs::remove_dir_all(root).unwrap();
        reading.unwrap().limit
    }

    #[test]
    fn without_a_cgroup_limit_the_machine_limits() {
        let files = [("memory.max", "max\n")];
        assert_eq!(limit("machine", "0::/\n", &files), 10_240_000);
    }

    #[test]
    fn an_ancestor_limits_and_its_other_processes_count_but_not_its_page_cache() {
        let files = [
            ("a.slice/eider.service/memory.max", "4500000\n"),
            ("a.slice/memory.max", "max\n"),
            ("a.slice/memory.high", "5000000\n"),
            (
                "a.slice/memory.stat",
                "anon_thp 7\nanon 2024000\nfile 2900000\n",
            ),
        ];
        assert_eq!(
            limit("v2", "0::/a.slice/eider.service\n", &files),
            4_000_000
        );
    }

    #[test]
    fn other_processes_take_at_most_half_of_a_limit() {
        let files = [("memory.max", "8000000"), ("memory.stat", "anon 7999000")];
        assert_eq!(limit("crowded", "0::/\n", &files), 4_000_000);
    }

    #[test]
    fn a_container_has_its_v1_cgroup_as_the_root() {
        let files = [("memory/memory.limit_in_bytes", "3000000\n")];
        assert_eq!(
            limit("v1", "4:memory:/docker/abc\n0::/\n", &files),
            3_000_000
        );
    }
}
