//! Frames on a connection between nodes: a length of 4 bytes, big endian, and so many bytes. An empty frame says only
//! that the sender lives. Never looks inside a frame.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;

/// A reader that hears nothing for so long gives the connection up: the other side is gone without a word.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(20);
/// A writer that has nothing to say says so this often.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// The time that one write may take.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Frames of so many bytes are written by themselves, without a copy.
const LARGE_BYTES: usize = 8 * 1_024;
/// Smaller ones are gathered up to so many bytes.
const GATHERED_BYTES: usize = 64 * 1_024;
/// The bytes of a large frame that are written at a time.
const PART_BYTES: usize = 256 * 1_024;

/// Memory is taken as bytes arrive, at most so much ahead of them: a length alone costs its receiver nothing.
const READ_AHEAD_BYTES: usize = 256 * 1_024;

/// Why no frame could be read. The connection is of no use any more.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// The network.
    #[error("the connection broke: {0}")]
    Io(#[from] io::Error),
    /// Nothing came.
    #[error("nothing was heard for {} s", SILENCE_MAX.as_secs())]
    Silence,
    /// More than any message may have.
    #[error("a frame of {length} bytes; at most {max} are accepted here")]
    TooLong {
        /// The length announced, in bytes.
        length: u32,
        /// The greatest, in bytes.
        max: u32,
    },
}

/// The next frame that is not empty, or nothing if the other side has closed the connection between two frames.
pub(super) async fn read(from: &mut (impl AsyncRead + Unpin), bytes_max: u32) -> Result<Option<Bytes>, FrameError> {
    loop {
        let length = match timeout(SILENCE_MAX, from.read_u32()).await.map_err(|_| FrameError::Silence)? {
            Ok(0) => continue,
            Ok(length) => length,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        if length > bytes_max {
            return Err(FrameError::TooLong { length, max: bytes_max });
        }
        return read_body(from, usize::try_from(length).expect("32 bits fit")).await.map(Some);
    }
}

/// Waits for the next frame that is not empty, and takes with it those behind it that have come whole; none if the other side
/// has closed the connection.
pub(super) async fn read_together(
    from: &mut BufReader<impl AsyncRead + Unpin>,
    bytes_max: u32,
) -> Result<Vec<Bytes>, FrameError> {
    let mut frames = Vec::new();
    loop {
        if from.buffer().is_empty() {
            let filled = timeout(SILENCE_MAX, from.fill_buf()).await.map_err(|_| FrameError::Silence)??;
            if filled.is_empty() {
                return Ok(frames);
            }
        }
        take_whole(from, bytes_max, &mut frames)?;
        if !frames.is_empty() {
            return Ok(frames);
        }
        if !from.buffer().is_empty() {
            frames.extend(read(from, bytes_max).await?);
            take_whole(from, bytes_max, &mut frames)?;
            return Ok(frames);
        }
    }
}

/// Takes the frames at the beginning of the buffer that have come whole, all in one allocation. Empty ones are passed over.
fn take_whole(
    from: &mut BufReader<impl AsyncRead + Unpin>,
    bytes_max: u32,
    frames: &mut Vec<Bytes>,
) -> Result<(), FrameError> {
    let (buffer, mut end) = (from.buffer(), 0);
    while let Some((length, rest)) = buffer[end..].split_first_chunk() {
        let length = u32::from_be_bytes(*length);
        if length > bytes_max {
            return Err(FrameError::TooLong { length, max: bytes_max });
        }
        let length = usize::try_from(length).expect("32 bits fit");
        if length > rest.len() {
            break;
        }
        end += size_of::<u32>() + length;
    }
    let mut whole = Bytes::copy_from_slice(&buffer[..end]);
    from.consume(end);
    while !whole.is_empty() {
        let length = usize::try_from(whole.get_u32()).expect("32 bits fit");
        let frame = whole.split_to(length);
        if !frame.is_empty() {
            frames.push(frame);
        }
    }
    Ok(())
}

async fn read_body(from: &mut (impl AsyncRead + Unpin), length: usize) -> Result<Bytes, FrameError> {
    let mut body = Vec::with_capacity(length.min(READ_AHEAD_BYTES));
    while body.len() < length {
        let missing = u64::try_from(length - body.len()).expect("a length fits 64 bits");
        let mut part = (&mut *from).take(missing);
        let count = timeout(SILENCE_MAX, part.read_buf(&mut body)).await.map_err(|_| FrameError::Silence)??;
        if count == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
    }
    Ok(body.into())
}

/// Writes one frame; the caller flushes.
pub(super) async fn write(to: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    to.write_all(&length_of(frame)).await?;
    to.write_all(frame).await
}

/// The bytes before a frame.
///
/// # Panics
/// When the frame is longer than 4 GiB, which no limit of a connection allows.
fn length_of(frame: &[u8]) -> [u8; 4] {
    u32::try_from(frame.len()).expect("frames are checked against their limit before").to_be_bytes()
}

/// Writes frames, the small ones together. A write that takes longer than [`WRITE_TIMEOUT`] is an error: nobody reads at the
/// other end.
pub(super) struct Writer<W> {
    to: W,
    /// Small frames that are not written yet.
    gathered: Vec<u8>,
}

impl<W: AsyncWrite + Unpin> Writer<W> {
    pub(super) fn new(to: W) -> Self {
        Self { to, gathered: Vec::with_capacity(GATHERED_BYTES) }
    }

    /// Takes a frame. It may not have left before the next flush.
    pub(super) async fn write(&mut self, frame: &[u8]) -> io::Result<()> {
        self.gathered.extend_from_slice(&length_of(frame));
        if frame.len() < LARGE_BYTES {
            self.gathered.extend_from_slice(frame);
            if self.gathered.len() + LARGE_BYTES <= GATHERED_BYTES {
                return Ok(());
            }
        }
        self.write_gathered().await?;
        if frame.len() >= LARGE_BYTES {
            // It may take long on a slow line, but each part of it comes through in time.
            for part in frame.chunks(PART_BYTES) {
                in_time(self.to.write_all(part)).await?;
            }
        }
        Ok(())
    }

    /// Writes all that was taken.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.write_gathered().await?;
        in_time(self.to.flush()).await
    }

    async fn write_gathered(&mut self) -> io::Result<()> {
        in_time(self.to.write_all(&self.gathered)).await?;
        self.gathered.clear();
        Ok(())
    }
}

async fn in_time(writing: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    timeout(WRITE_TIMEOUT, writing).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read_all(bytes: &[u8]) -> Vec<Result<Option<Bytes>, String>> {
        let (mut from, mut results) = (bytes, Vec::new());
        loop {
            let result = read(&mut from, 1_000).await.map_err(|error| error.to_string());
            let more = matches!(result, Ok(Some(_)));
            results.push(result);
            if !more {
                return results;
            }
        }
    }

    #[tokio::test]
    async fn frames_come_back_in_order_and_empty_ones_are_passed_over() {
        let mut bytes = Vec::new();
        for frame in [&b"one"[..], b"", b"", b"two"] {
            write(&mut bytes, frame).await.expect("memory does not fail");
        }
        let frames = read_all(&bytes).await;
        assert_eq!(frames, [Ok(Some("one".into())), Ok(Some("two".into())), Ok(None)]);
    }

    #[tokio::test]
    async fn small_frames_leave_together_and_large_ones_by_themselves() {
        let sizes = [1, LARGE_BYTES - 1, LARGE_BYTES, PART_BYTES + 5, 0].into_iter().chain([1_000; 100]);
        let frames: Vec<Vec<u8>> = sizes.zip(0..).map(|(size, byte)| vec![byte; size]).collect();
        let mut writer = Writer::new(Vec::new());
        for frame in &frames {
            writer.write(frame).await.expect("memory does not fail");
            assert!(writer.gathered.len() <= GATHERED_BYTES);
        }
        writer.flush().await.expect("memory does not fail");
        let mut from = &writer.to[..];
        for frame in frames.iter().filter(|frame| !frame.is_empty()) {
            assert_eq!(read(&mut from, u32::MAX).await.expect("whole").as_deref(), Some(&frame[..]));
        }
    }

    #[tokio::test]
    async fn what_has_come_whole_is_taken_together_and_nothing_is_waited_for() {
        let (mut near, far) = tokio::io::duplex(1_000);
        let mut far = BufReader::new(far);
        for (sent, taken) in [
            (&b"\0\0\0\x01a\0\0\0\x01b\0\0\0\0"[..], &["a", "b"][..]),
            (b"\0\0\0\x01c\0\0\0\x02d", &["c"]),
            (b"e\0\0", &["de"]),
            (b"\0\x01f", &["f"]),
        ] {
            near.write_all(sent).await.expect("there is room");
            assert_eq!(read_together(&mut far, 1_000).await.expect("frames"), taken);
        }
        drop(near);
        assert!(read_together(&mut far, 1_000).await.expect("a tidy end").is_empty());
    }

    #[tokio::test]
    async fn a_cut_or_overlong_frame_is_an_error() {
        let cut = read_all(&[0, 0, 0, 5, 1, 2]).await;
        assert!(cut[0].as_ref().is_err_and(|error| error.contains("broke")), "{cut:?}");
        let long = read_all(&[0, 0, 3, 233]).await;
        assert!(long[0].as_ref().is_err_and(|error| error.contains("1001 bytes; at most 1000")), "{long:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn silence_ends_a_connection_between_frames_and_inside_one() {
        for heard in [&[][..], &[0, 0, 0, 5, 1]] {
            let (mut near, far) = tokio::io::duplex(64);
            near.write_all(heard).await.expect("fits");
            let (mut far, _near) = (far, near);
            assert!(matches!(read(&mut far, 1_000).await, Err(FrameError::Silence)));
        }
    }
}
