//! The process's memory: its limit, and returning free memory to the operating system.

use std::fs;
use std::path::Path;

// Links the allocator's library also where another allocator is in use, as in tests.
use mimalloc as _;

// SAFETY: this is the signature in `mimalloc.h`, and the function has no preconditions.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Returns the memory that this thread has freed to the operating system. The allocator would hand it to the next
/// threads that start, where it stays resident although they never use it.
pub(crate) fn release_free() {
    mi_collect(true);
}

/// Returns the bytes that the process may use: the machine's, or fewer if a container or a service manager limits it.
/// Returns `None` on a system without Linux's `/proc`.
pub(crate) fn limit() -> Option<usize> {
    limit_in(&|path| fs::read_to_string(path).ok())
}

fn limit_in(read: &dyn Fn(&Path) -> Option<String>) -> Option<usize> {
    let (root, figures) = (Path::new("/sys/fs/cgroup"), read(Path::new("/proc/meminfo"))?);
    let total = figures.lines().find_map(|line| line.strip_prefix("MemTotal:")?.strip_suffix("kB"))?;
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    // With cgroup v2, each parent's limit applies too. With v1, a container sees its own group as the root.
    let files = Path::new(group).ancestors().map(|group| root.join(group).join("memory.max"));
    let files = files.chain([root.join("memory/memory.limit_in_bytes")]);
    let limits = files.filter_map(|file| read(&file)?.trim().parse().ok());
    limits.chain([total.trim().parse::<usize>().ok()?.saturating_mul(1_024)]).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_applies() {
        let cases: [(_, &[(&str, &str)], usize); 5] = [
            ("0::/", &[], 4_096_000),
            ("0::/", &[("memory.max", "1000\n")], 1_000),
            ("0::/a/b", &[("a/b/memory.max", "max\n"), ("a/memory.max", "2000\n")], 2_000),
            ("4:memory:/docker/1", &[("memory/memory.limit_in_bytes", "3000\n")], 3_000),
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
        assert_eq!(limit_in(&|_| None), None);
    }
}
