//! LZ4 compression of peer frames. Several frames are packed into one, which starts with a byte that no message does.
//! The end of the earlier ones serves as the dictionary, because small messages mostly repeat their predecessors.

use std::collections::HashSet;

use bytes::{Buf as _, Bytes};
use lz4_flex::block;
use quorate_core::id::NodeId;

use crate::config::PeerCompression;

/// The first byte of a packed frame.
const MARKER: u8 = 0xff;
/// The size of the dictionary. Every packed frame indexes it again.
const HISTORY_BYTES: usize = 4 * 1_024;
/// The most bytes that are packed into one frame.
pub(super) const PACKED_BYTES_MAX: usize = 32 * 1_024 * 1_024;
/// The highest ratio that LZ4 can reach.
const RATIO_MAX: usize = 255;

/// The peers to which this node sends compressed frames, if they accept them.
#[derive(Debug, Default)]
pub(super) struct Policy {
    pub(super) mode: PeerCompression,
    /// The members of other regions.
    pub(super) remote: HashSet<NodeId>,
}

impl Policy {
    pub(super) fn compresses(&self, peer: &NodeId) -> bool {
        match self.mode {
            PeerCompression::Regions => self.remote.contains(peer),
            PeerCompression::All => true,
            PeerCompression::Off => false,
        }
    }
}

/// The dictionary of one connection. Both of its ends have the same.
#[derive(Debug, Default)]
pub(super) struct History(Vec<u8>);

impl History {
    fn extend(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(&bytes[bytes.len().saturating_sub(HISTORY_BYTES)..]);
        self.0.drain(..self.0.len().saturating_sub(HISTORY_BYTES));
    }

    /// Packs frames, each with its length prefix, into the payload of one.
    pub(super) fn pack(&mut self, frames: &[u8]) -> Vec<u8> {
        let length = u32::try_from(frames.len()).expect("at most PACKED_BYTES_MAX").to_be_bytes();
        let packed = [&[MARKER], &length[..], &block::compress_with_dict(frames, &self.0)].concat();
        self.extend(frames);
        packed
    }

    /// Replaces each packed frame with its contents. After an error, the connection is unusable.
    pub(super) fn unpack(&mut self, frames: Vec<Bytes>) -> Result<Vec<Bytes>, &'static str> {
        let is_packed = |frame: &Bytes| frame.first() == Some(&MARKER);
        if !frames.iter().any(is_packed) {
            return Ok(frames);
        }
        let mut all = Vec::new();
        for frame in frames {
            if is_packed(&frame) {
                split(self.decompress(&frame[1..]).ok_or("a compressed frame is corrupt")?, &mut all)?;
            } else {
                all.push(frame);
            }
        }
        Ok(all)
    }

    fn decompress(&mut self, packed: &[u8]) -> Option<Bytes> {
        let (length, block) = packed.split_first_chunk()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
        let is_plausible = length <= PACKED_BYTES_MAX.min(block.len().saturating_mul(RATIO_MAX));
        let frames = is_plausible.then(|| block::decompress_with_dict(block, length, &self.0))?.ok()?;
        self.extend(&frames);
        Some(frames.into())
    }
}

fn split(mut frames: Bytes, into: &mut Vec<Bytes>) -> Result<(), &'static str> {
    while !frames.is_empty() {
        let length = frames.try_get_u32().ok().and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|length| *length <= frames.len()).ok_or("a compressed frame is truncated")?;
        into.extend(Some(frames.split_to(length)).filter(|frame| !frame.is_empty()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn framed(frames: &[Vec<u8>]) -> Vec<u8> {
        let length = |frame: &[u8]| u32::try_from(frame.len()).expect("short").to_be_bytes();
        frames.iter().flat_map(|frame| [&length(frame)[..], frame].concat()).collect()
    }

    proptest! {
        #[test]
        fn frames_arrive_unchanged_whichever_are_packed(
            turns in prop::collection::vec((any::<bool>(), prop::collection::vec("[ab]{1,3000}", 1..4)), 1..12),
        ) {
            let (mut sender, mut receiver) = (History::default(), History::default());
            for (is_packed, frames) in turns {
                let frames: Vec<Vec<u8>> = frames.into_iter().map(String::into_bytes).collect();
                let sent = if is_packed { vec![sender.pack(&framed(&frames))] } else { frames.clone() };
                let received = receiver.unpack(sent.into_iter().map(Bytes::from).collect()).expect("it is intact");
                prop_assert_eq!(received, frames);
            }
        }

        #[test]
        fn no_packed_frame_panics(length in 0_u32..2_000, block: Vec<u8>) {
            let frame = [&[MARKER], &length.to_be_bytes()[..], &block].concat();
            let _ = History::default().unpack(vec![frame.into()]);
        }
    }

    #[test]
    fn a_message_like_the_previous_one_takes_few_bytes() {
        let message = |last: u8| framed(&[(0..200).chain([last]).collect()]);
        let mut history = History::default();
        assert!(history.pack(&message(1)).len() > 200);
        assert!(history.pack(&message(2)).len() < 30);
    }

    #[test]
    fn a_size_that_the_block_cannot_have_is_rejected_before_it_is_allocated() {
        let frame = Bytes::from_static(&[MARKER, 1, 0, 0, 0, 0]);
        assert_eq!(History::default().unpack(vec![frame]), Err("a compressed frame is corrupt"));
    }
}
