//! CPU time, memory, disk use and file descriptors of local processes, and the load average. Linux only, because it reads /proc.

use std::collections::HashSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

/// The unit of CPU times in /proc, `USER_HZ`.
const TICK: Duration = Duration::from_millis(10);

/// Reads and parses a file of a process. Errors name the path.
fn parse(id: u32, file: &str, parser: fn(&str) -> Option<u64>) -> io::Result<u64> {
    let path = format!("/proc/{id}/{file}");
    let text = fs::read_to_string(&path).map_err(|error| io::Error::other(format!("cannot read {path}: {error}")))?;
    parser(&text).ok_or_else(|| io::Error::other(format!("cannot parse {path}: {text}")))
}

/// Returns the total user and system CPU time of these processes since they started.
pub fn cpu_time(ids: &[u32]) -> io::Result<Duration> {
    let ticks: u64 = ids.iter().map(|id| parse(*id, "stat", ticks_of)).sum::<io::Result<_>>()?;
    Ok(TICK.mul_f64(ticks as f64))
}

fn ticks_of(stat: &str) -> Option<u64> {
    user_and_system_ticks(stat, 14)
}

/// Sums a field of the stat line and the next one, numbered as in proc(5). Field 2, the program's name, may contain
/// spaces and parentheses.
fn user_and_system_ticks(stat: &str, user_field: usize) -> Option<u64> {
    let (_, behind_name) = stat.rsplit_once(") ")?;
    let mut fields = behind_name.split(' ').skip(user_field - 3);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

/// Returns the total user and system CPU time of the children that this process has waited for.
pub fn children_cpu_time() -> io::Result<Duration> {
    let ticks = parse(std::process::id(), "stat", children_ticks_of)?;
    Ok(TICK.mul_f64(ticks as f64))
}

fn children_ticks_of(stat: &str) -> Option<u64> {
    user_and_system_ticks(stat, 16)
}

/// Returns the bytes that these processes have read from files, whether the disk or the page cache had them. This is
/// `rchar` of proc_pid_io(5). It also counts `read` on pipes and sockets, but not `recv`, which the nodes use.
pub fn bytes_read(ids: &[u32]) -> io::Result<u64> {
    ids.iter().map(|id| parse(*id, "io", |text| counter_in(text, "rchar: "))).sum()
}

/// Returns the bytes that these processes have written to files: `wchar`. It also counts `writev` on sockets, with
/// which the nodes send large HTTP responses.
pub fn bytes_written(ids: &[u32]) -> io::Result<u64> {
    ids.iter().map(|id| parse(*id, "io", |text| counter_in(text, "wchar: "))).sum()
}

/// Returns the bytes of the page cache that these processes have made dirty: `write_bytes`. The kernel counts whole
/// folios, so this can be many times what the disk receives.
pub fn bytes_dirtied(ids: &[u32]) -> io::Result<u64> {
    ids.iter().map(|id| parse(*id, "io", |text| counter_in(text, "write_bytes: "))).sum()
}

fn counter_in(counters: &str, label: &str) -> Option<u64> {
    counters.lines().find_map(|line| line.strip_prefix(label))?.parse().ok()
}

/// Returns the total resident memory of these processes, in bytes. Shared pages, such as the binary's, count once.
pub fn resident_bytes(ids: &[u32]) -> io::Result<u64> {
    ids.iter().map(|id| parse(*id, "smaps_rollup", proportional_in)).sum()
}

/// Parses `Pss`, the proportional set size, which divides each shared page among its users. It is given in units of
/// 1,024 bytes; see proc_pid_smaps(5).
fn proportional_in(sums: &str) -> Option<u64> {
    let line = sums.lines().find_map(|line| line.strip_prefix("Pss:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

/// The numbers of file descriptors that a process has open, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Descriptors {
    /// Listeners and connections.
    pub sockets: usize,
    /// Distinct files below the data directory. They come and go with flushes and compactions.
    pub data_files: usize,
    /// All others, including those of a deleted data file, and of one that is open already.
    pub others: usize,
}

/// Counts the file descriptors of a process. Those that it closes meanwhile are skipped.
pub fn descriptors(id: u32, data_directory: &Path) -> io::Result<Descriptors> {
    let data_directory = data_directory.canonicalize()?;
    let mut descriptors = Descriptors::default();
    let mut seen = HashSet::new();
    for entry in fs::read_dir(format!("/proc/{id}/fd"))? {
        let target = match fs::read_link(entry?.path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            target => target?,
        };
        if target.to_string_lossy().starts_with("socket:") {
            descriptors.sockets += 1;
        } else if target.starts_with(&data_directory) && target.exists() && seen.insert(target) {
            descriptors.data_files += 1;
        } else {
            descriptors.others += 1;
        }
    }
    Ok(descriptors)
}

/// Returns the total size of the files below a directory. Files that are removed meanwhile are skipped.
pub fn disk_bytes(directory: &Path) -> io::Result<u64> {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        metadata => Ok(metadata?.len()),
    };
    fs::read_dir(directory)?.map(|entry| size(entry?)).sum()
}

/// Returns the one-minute load average.
pub fn load_average() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/loadavg")?.split(' ').next().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::process::{Command, Stdio};
    use std::time::Instant;

    use super::*;

    #[test]
    fn user_and_system_time_are_summed_for_any_program_name() {
        let stat = "17 (a ) b) S 1 17 17 0 -1 4194304 90 91 92 93 250 31 94 95 20 0 1 0 100 1000 10\n";
        assert_eq!(ticks_of(stat), Some(281));
        assert_eq!(children_ticks_of(stat), Some(189));
        assert_eq!(ticks_of("17 (a) S 1 2 3"), None);
        assert_eq!(ticks_of(""), None);
    }

    #[test]
    fn an_io_counter_is_found_by_its_whole_name() {
        let counters = "rchar: 6976\ncancelled_write_bytes: 1\nwrite_bytes: 4096\n";
        assert_eq!(counter_in(counters, "write_bytes: "), Some(4096));
        assert_eq!(counter_in(counters, "wchar: "), None);
    }

    #[test]
    fn resident_memory_is_counted_in_bytes() {
        assert_eq!(proportional_in("Rss:    4096 kB\nPss:    2048 kB\nPss_Dirty: 1 kB\n"), Some(2 << 20));
        assert_eq!(proportional_in("Rss:    4096 kB\n"), None);
        assert!(resident_bytes(&[std::process::id()]).expect("/proc is readable") > 1 << 20);
    }

    #[test]
    fn a_leaked_descriptor_never_passes_for_a_data_file() {
        let root = tempfile::tempdir().expect("a directory");
        let data = root.path().join("data");
        fs::create_dir(&data).expect("creates");
        let count = |opens: &str| {
            let script = format!("exec {opens}; rm -f data/deleted; echo; read line");
            let mut shell = Command::new("sh");
            shell.args(["-c", &script]).current_dir(root.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut shell = shell.stderr(Stdio::null()).spawn().expect("starts");
            shell.stdout.as_mut().expect("piped").read_exact(&mut [0]).expect("it has opened them");
            let counted = descriptors(shell.id(), &data).expect("/proc is readable");
            shell.wait().expect("it ends with its input");
            counted
        };
        let before = count("");
        for (opens, data_files, others) in
            [("7>data/a 8>data/b", 2, 0), ("7>data/a 8>data/a", 1, 1), ("7>data/deleted", 0, 1), ("7>outside", 0, 1)]
        {
            assert_eq!(count(opens), Descriptors { data_files, others: before.others + others, ..before }, "{opens}");
        }
    }

    #[test]
    fn cpu_time_grows_in_a_busy_loop() {
        let own = [std::process::id()];
        let (before, began) = (cpu_time(&own).expect("/proc is readable"), Instant::now());
        while cpu_time(&own).expect("/proc is readable") == before {
            assert!(began.elapsed() < Duration::from_secs(20), "the CPU time did not grow");
        }
    }
}
