//! The space bound of `docs/sizing.md`: no write is rejected while live data takes 60 % of the space above the reserve.

use super::super::bits::wide;
use super::full_disk::files;
use super::*;

const MIB: usize = 1 << 20;
const RESERVE_BYTES: usize = 288 * MIB;

/// Overwrites and deletes on the smallest disk that the bound allows.
#[derive(Clone, Copy, Debug)]
struct Load {
    engine: DiskEngine,
    space: Space,
    /// The row sizes, which the keys take in turn.
    sizes: &'static [usize],
    live_bytes: usize,
    /// The part of the live data that is in an LSM tree, and so adds to the reserve.
    table_bytes: usize,
    /// True if four fifths of the writes go to a tenth of the keys.
    is_skewed: bool,
}

impl Load {
    fn run(self, content: &Bytes) {
        let root = tempfile::tempdir().expect("a directory");
        let (path, disk) = (root.path().to_owned(), RESERVE_BYTES + self.table_bytes + self.live_bytes * 100 / 60);
        let mut store = open_with_free(root.path(), self.engine, move || Ok(wide(disk).saturating_sub(files(&path))));
        let keys = self.live_bytes * self.sizes.len() / self.sizes.iter().sum::<usize>();
        let mut random = (0_u64..).map(|seed| xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes()));
        let mut below = |end| usize::try_from(random.next().expect("endless") % wide(end)).expect("fits");
        let (mut expected, mut written) = (Vec::<(Bytes, Bytes)>::new(), 0);
        // Enough to use up the headroom even if the WAL leaves its part of the reserve unused.
        while written < 2 * self.live_bytes + 96 * MIB {
            let (mut batch, end) = (Batch::default(), written + MIB / 2);
            while written < end {
                let among = if self.is_skewed && below(5) > 0 { keys / 10 } else { keys };
                let slot = if expected.len() < keys { expected.len() } else { below(among) };
                let row = content.slice(below(MIB)..).slice(..self.sizes[slot % self.sizes.len()]);
                let new_key = Bytes::copy_from_slice(&below(usize::MAX).to_be_bytes());
                written += row.len();
                match expected.get_mut(slot) {
                    None => expected.push((new_key, row)),
                    Some(old) if below(4) == 0 => batch.remove(self.space, std::mem::replace(old, (new_key, row)).0),
                    Some(old) => old.1 = row,
                }
                batch.put(self.space, expected[slot].0.clone(), expected[slot].1.clone());
            }
            assert_eq!(store.free_space(), FreeSpace::Ample, "{self:?} after {written} bytes");
            store.apply(batch).and_then(|_| store.settle()).expect("accepted");
            let begun = std::time::Instant::now();
            store.throttle(if self.space == Space::Strong { Writer::Strong } else { Writer::Eventual });
            // The delay is capped at a second, which a stall of the test machine could outlast.
            if begun.elapsed() > Duration::from_millis(500) {
                wait_until("the throttle ends", || !store.is_throttled());
            }
        }
        expected.sort();
        assert!(store.scan(self.space, &[], None, ALL).expect("scans").rows == expected, "{self:?}");
    }
}

#[test]
fn writes_are_accepted_while_live_data_takes_60_percent() {
    let content = Bytes::from(noise(1, MIB).repeat(17));
    let (engine, space) = (DiskEngine::Lsm, Space::Objects);
    let large = Load { engine, space, sizes: &[100_000], live_bytes: 64 * MIB, table_bytes: 0, is_skewed: false };
    let small = Load { sizes: &[1_900], live_bytes: 32 * MIB, table_bytes: 32 * MIB, ..large };
    std::thread::scope(|scope| {
        for load in [
            small,
            Load { space: Space::Strong, sizes: &[20_000], ..small },
            Load { sizes: &[3_000, 30_000], ..large },
            Load { sizes: &[100, 5_000, 40_000, 390_000], is_skewed: true, ..large },
            Load { sizes: &[16 * MIB], live_bytes: 160 * MIB, ..large },
            Load { engine: DiskEngine::Btree, ..large },
        ] {
            let content = &content;
            scope.spawn(move || load.run(content));
        }
    });
}

#[test]
fn writes_are_throttled_before_they_are_rejected() {
    let root = tempfile::tempdir().expect("a directory");
    let mut store = open_with_free(root.path(), DiskEngine::Lsm, || Ok(200 << 20));
    let throttled = store.meters().expect("a disk").throttled;
    wait_until("a write is delayed", || {
        store.apply(batch(&[(Space::Objects, vec![1], Some(vec![1; MIB]))])).expect("accepted");
        store.throttle(Writer::Eventual);
        throttled.get() > 0.0
    });
}
