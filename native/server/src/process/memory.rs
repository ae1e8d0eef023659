//! The process's memory: its use and its limit.

#[cfg(target_os = "linux")]
use std::path::Path;

/// Returns the bytes that the process may use: the machine's, or fewer if a container or a service manager limits it.
pub(crate) fn limit() -> Option<usize> {
    cfg_select! {
        target_os = "linux" => limit_in(&|path| std::fs::read_to_string(path).ok()).into_iter().chain(machine_bytes()).min(),
        _ => portable::total_bytes(),
    }
}

/// Returns the resident set size of the process.
pub fn resident_bytes() -> Option<u64> {
    cfg_select! {
        target_os = "linux" => {
            let status = std::fs::read_to_string("/proc/self/status").ok()?;
            let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
            Some(kib.parse::<u64>().ok()? * 1_024)
        }
        _ => portable::resident_bytes(),
    }
}

/// Uses sysinfo(2), which also works where a sandbox hides `/proc/meminfo`.
#[cfg(target_os = "linux")]
fn machine_bytes() -> Option<usize> {
    let statistics = rustix::system::sysinfo();
    Some(usize::try_from(statistics.totalram).ok()?.saturating_mul(statistics.mem_unit.try_into().ok()?))
}

/// Returns the lowest limit in the files that are readable.
#[cfg(target_os = "linux")]
fn limit_in(read: &dyn Fn(&Path) -> Option<String>) -> Option<usize> {
    let [statistics, groups] =
        ["/proc/meminfo", "/proc/self/cgroup"].map(|path| read(Path::new(path)).unwrap_or_default());
    // LXC shows a container's limit here.
    let total = statistics.lines().find_map(|line| line.strip_prefix("MemTotal:")?.strip_suffix("kB"));
    let total = total.and_then(|kib| kib.trim().parse::<usize>().ok()).map(|kib| kib.saturating_mul(1_024));
    // Cgroup v2 and v1. Each parent's limit applies too, and a container may see its own group as the root.
    let files = [("", "memory.max"), ("memory", "memory.limit_in_bytes")].into_iter().flat_map(|(controller, file)| {
        let group =
            groups.lines().find_map(|line| line.split_once(':')?.1.strip_prefix(controller)?.strip_prefix(":/"));
        let root = Path::new("/sys/fs/cgroup").join(controller);
        Path::new(group.unwrap_or_default()).ancestors().map(move |group| root.join(group).join(file))
    });
    files.filter_map(|file| read(&file)?.trim().parse().ok()).chain(total).min()
}

/// For systems without `/proc`. Linux compiles it only to test it.
#[cfg(any(test, not(target_os = "linux")))]
mod portable {
    use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

    pub(super) fn total_bytes() -> Option<usize> {
        let mut system = System::new().ok()?;
        system.refresh_memory();
        system.total_memory().try_into().ok().filter(|bytes| *bytes > 0)
    }

    pub(super) fn resident_bytes() -> Option<u64> {
        let (mut system, pid) = (System::new().ok()?, sysinfo::get_current_pid().ok()?);
        let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, memory);
        Some(system.process(pid)?.memory())
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn the_portable_statistics_are_in_bytes_too() {
        let machine = limit_in(&|path| std::fs::read_to_string(path).ok().filter(|_| path.ends_with("meminfo")));
        assert_eq!(portable::total_bytes(), machine);
        for resident in [resident_bytes(), portable::resident_bytes()] {
            assert!((1 << 20..machine.expect("known") as u64).contains(&resident.expect("known")), "{resident:?}");
        }
    }

    #[test]
    fn the_lowest_limit_applies() {
        let cases: [(_, &[(&str, &str)], usize); 6] = [
            ("0::/", &[], 4_096_000),
            ("0::/", &[("memory.max", "1000\n")], 1_000),
            ("0::/a/b", &[("a/b/memory.max", "max\n"), ("a/memory.max", "2000\n")], 2_000),
            ("4:memory:/docker/1", &[("memory/memory.limit_in_bytes", "3000\n")], 3_000),
            ("4:memory:/a\n0::/", &[("memory/a/memory.limit_in_bytes", "5000\n")], 5_000),
            ("4:memory:/", &[("memory/memory.limit_in_bytes", "9223372036854771712\n")], 4_096_000),
        ];
        for (group, files, expected) in cases {
            let read = |path: &Path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:       4000 kB\nMemFree:  1 kB\n".into()),
                "/proc/self/cgroup" => Some(format!("{group}\n")),
                path => {
                    files.iter().find(|(name, _)| path == format!("/sys/fs/cgroup/{name}")).map(|file| file.1.into())
                }
            };
            assert_eq!(limit_in(&read), Some(expected), "{group} with {files:?}");
        }
        assert_eq!(limit_in(&|path| path.ends_with("memory.max").then(|| "1000".into())), Some(1_000), "without /proc");
        assert_eq!(limit_in(&|_| None), None);
    }
}
