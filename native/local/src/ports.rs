//! Finds free ports on 127.0.0.1.

use std::io;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A range of ports. Programs that may run at the same time have separate ranges. All are below the ephemeral range,
/// where an outgoing connection could take a port while its node restarts.
#[derive(Debug)]
pub struct Ports(Range<u16>);

impl Ports {
    /// For `quorate dev`.
    pub const DEV: Self = Self(10_000..12_000);
    /// For the judge.
    pub const JUDGE: Self = Self(12_000..19_000);
    /// For the process tests.
    pub const TESTS: Self = Self(20_000..30_000);
    /// For benchmarks and other tasks.
    pub const XTASK: Self = Self(30_000..32_700);

    /// Returns the first of `count` consecutive free ports. No other thread gets them until the range wraps around.
    pub fn take(&self, count: u16) -> io::Result<u16> {
        static TAKEN: AtomicUsize = AtomicUsize::new(0);
        let Self(range) = self;
        // Concurrent processes start at different places.
        let start = std::process::id() as usize % (range.len() / 100) * 100;
        // Probes by connecting, because a listener would be inherited by any process that is being spawned.
        let is_free = |port| port < range.end && TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err();
        let candidate = |_| range.clone().nth((start + TAKEN.fetch_add(count.into(), Ordering::Relaxed)) % range.len());
        let first = range.clone().filter_map(candidate).find(|first| (*first..first + count).all(is_free));
        first.ok_or_else(|| io::Error::other(format!("no {count} consecutive ports in {range:?} are free")))
    }

    /// Like [`Self::take`], but binds the first port, so that it loses no race with another process that does the same.
    pub(crate) fn bind_first_of(&self, count: u16) -> io::Result<TcpListener> {
        let mut failure = None;
        for _ in self.0.clone() {
            match TcpListener::bind((Ipv4Addr::LOCALHOST, self.take(count)?)) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => failure = Some(error),
                result => return result,
            }
        }
        Err(failure.expect("the range is not empty"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_threads_get_separate_ports() {
        let threads = [(); 8].map(|()| std::thread::spawn(|| Ports::XTASK.take(3).expect("free ports")));
        let mut firsts = threads.map(|thread| thread.join().expect("no panic"));
        firsts.sort_unstable();
        assert!(firsts.is_sorted_by(|first, next| first + 3 <= *next), "{firsts:?}");
    }
}
