//! A DNS server that resolves a headless service as badly as a real one may. Records appear late, at a different time
//! for each pod. Records of terminated pods linger, and the order varies between responses.
//!
//! It supports only queries for a single name, and returns only IPv4 addresses.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// Maximum delay before a pod sees another pod's record.
const LATE_MAX: Duration = Duration::from_secs(3);
/// Maximum time for which a terminated pod's record lingers.
const STALE_MAX: Duration = Duration::from_secs(2);
/// Maximum size of a DNS query over UDP.
const QUERY_BYTES_MAX: usize = 512;
const HEADER_BYTES: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];

/// The address of one instance of a pod.
struct Record {
    pod: String,
    address: Ipv4Addr,
    since: Instant,
    until: Option<Instant>,
}

/// All records; clones share them.
#[derive(Clone, Default)]
pub(super) struct Zone(Arc<Mutex<Vec<Record>>>);

impl Zone {
    /// Starts serving queries at this address. `service` is the fully qualified name of the headless service.
    pub(super) fn serve(&self, at: Ipv4Addr, service: String) -> Result<()> {
        let socket = UdpSocket::bind((at, 53)).context("cannot bind the DNS port")?;
        let zone = self.clone();
        thread::spawn(move || {
            let mut query = [0; QUERY_BYTES_MAX];
            for number in 0_u64.. {
                let Ok((length, from)) = socket.recv_from(&mut query) else { return };
                if let Some(response) = zone.response(&query[..length], from, &service, number) {
                    // If the response is lost, the resolver retries.
                    let _ = socket.send_to(&response, from);
                }
            }
        });
        Ok(())
    }

    pub(super) fn add(&self, pod: &str, address: Ipv4Addr) {
        let record = Record { pod: pod.to_owned(), address, since: Instant::now(), until: None };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(record);
    }

    pub(super) fn remove(&self, address: Ipv4Addr) {
        let mut records = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        records
            .iter_mut()
            .filter(|record| record.address == address)
            .for_each(|record| record.until = Some(Instant::now()));
    }

    /// Returns the addresses that `client` sees for a pod, or for the whole service if `pod` is `None`.
    fn addresses(&self, client: IpAddr, pod: Option<&str>, number: u64) -> Vec<Ipv4Addr> {
        let records = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_seen = |record: &&Record| {
            let late = if client == record.address { Duration::ZERO } else { jitter(LATE_MAX, client, record.address) };
            let stale = jitter(STALE_MAX, client, record.address);
            record.since.elapsed() >= late && record.until.is_none_or(|until| until.elapsed() < stale)
        };
        let found = records.iter().filter(|record| pod.is_none_or(|pod| pod == record.pod)).filter(is_seen);
        let mut found: Vec<Ipv4Addr> = found.map(|record| record.address).collect();
        found.sort_by_key(|address| hash(&(address, number)));
        found
    }

    /// Returns the response to a query, or `None` if the query is malformed.
    fn response(&self, query: &[u8], from: SocketAddr, service: &str, number: u64) -> Option<Vec<u8>> {
        let (name, end) = name(query)?;
        let kind = query.get(end..end + 2)?;
        // Resolvers try other search domains first, and wait for NXDOMAIN.
        let found = match name.strip_suffix(service) {
            Some("") => self.addresses(from.ip(), None, number),
            Some(pod) => self.addresses(from.ip(), Some(pod.trim_end_matches('.')), number),
            None => Vec::new(),
        };
        let shown = if kind == TYPE_A { &found[..] } else { &[] };
        let is_unknown = found.is_empty();
        let mut response = query.get(..end + 4)?.to_vec();
        // Flags: authoritative response, recursion desired as in the query, recursion available, NXDOMAIN if there is
        // no record.
        response[2] = 0x84 | query[2] & 1;
        response[3] = 0x80 | if is_unknown { 3 } else { 0 };
        response[4..HEADER_BYTES].copy_from_slice(&[0, 1, 0, u8::try_from(shown.len()).ok()?, 0, 0, 0, 0]);
        for address in shown {
            // A pointer to the query's name, type A, class IN, TTL 0, and 4 bytes of data.
            response.extend([0xc0, HEADER_BYTES as u8, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
            response.extend(address.octets());
        }
        Some(response)
    }
}

/// Returns the queried name in lower case, and the offset after it.
fn name(query: &[u8]) -> Option<(String, usize)> {
    let (mut labels, mut at) = (Vec::new(), HEADER_BYTES);
    loop {
        let length = usize::from(*query.get(at)?);
        at += 1;
        if length == 0 {
            return Some((labels.join("."), at));
        }
        labels.push(String::from_utf8_lossy(query.get(at..at + length)?).to_lowercase());
        at += length;
    }
}

/// Returns a pseudo-random fraction of `max` that is fixed for each pair of client and address.
fn jitter(max: Duration, client: IpAddr, address: Ipv4Addr) -> Duration {
    max.mul_f64((hash(&(client, address)) % 1_000) as f64 / 1_000.0)
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a query for A records, as resolvers send it.
    fn query(name: &str) -> Vec<u8> {
        let mut query = vec![7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.') {
            query.push(label.len() as u8);
            query.extend(label.as_bytes());
        }
        query.extend([0, 0, 1, 0, 1]);
        query
    }

    #[test]
    fn a_pod_resolves_itself_immediately_and_others_later() {
        let zone = Zone::default();
        let (own, other) = (Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2));
        zone.add("q-0", own);
        zone.add("q-1", other);
        let seen = |name: &str| {
            let response = zone.response(&query(name), (own, 9).into(), "peers.svc", 0).expect("a response");
            (response[3] & 15, response[7], response[response.len() - 4..].to_vec())
        };
        assert_eq!(seen("Peers.svc"), (0, 1, own.octets().to_vec()));
        assert_eq!(seen("q-0.peers.svc"), (0, 1, own.octets().to_vec()));
        assert_eq!((seen("q-1.peers.svc").0, seen("q-9.peers.svc").0), (3, 3), "not yet, and never");
        let elsewhere = zone.response(&query("elsewhere"), (own, 9).into(), "peers.svc", 0).expect("a response");
        assert_eq!(elsewhere[3] & 15, 3);
        assert!(zone.response(&[0; 5], (own, 9).into(), "peers.svc", 0).is_none());
    }
}
