//! Framing of peer connections: a 4-byte big-endian length, followed by an opaque payload. An empty frame is a
//! keepalive.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;

use super::compression::{History, PACKED_BYTES_MAX};

/// The read timeout, after which the peer is presumed gone and the connection is closed.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between keepalives on an idle connection.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The time for which a write may make no progress.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Frames of at least this size are written directly, without copying.
const LARGE_BYTES: usize = 8 * 1_024;
/// The size of the buffer in which smaller frames are coalesced.
const GATHERED_BYTES: usize = 64 * 1_024;

/// The most memory allocated before the bytes arrive, so that a length prefix alone cannot cause a large allocation.
const READ_AHEAD_BYTES: usize = 256 * 1_024;

/// An error while reading a frame. The connection is unusable afterwards.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// A network error.
    #[error("the connection broke: {0}")]
    Io(#[from] io::Error),
    /// The read timed out.
    #[error("no data received for {} s", READ_TIMEOUT.as_secs())]
    Silence,
    /// The frame exceeds the size limit.
    #[error("frame too large: {length} bytes; at most {max} are accepted")]
    TooLong {
        /// The announced length, in bytes.
        length: u32,
        /// The limit, in bytes.
        max: u32,
    },
}

/// Reads the next non-empty frame. Returns `None` if the peer closed the connection between frames.
pub(super) async fn read(from: &mut (impl AsyncRead + Unpin), bytes_max: u32) -> Result<Option<Bytes>, FrameError> {
    loop {
        let length = match timeout(READ_TIMEOUT, from.read_u32()).await.map_err(|_| FrameError::Silence)? {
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

/// Waits for the next non-empty frame, and returns it with any further frames that are fully buffered. Returns no
/// frames if the peer has closed the connection.
pub(super) async fn read_together(
    from: &mut BufReader<impl AsyncRead + Unpin>,
    bytes_max: u32,
) -> Result<Vec<Bytes>, FrameError> {
    let mut frames = Vec::new();
    loop {
        if from.buffer().is_empty() {
            let filled = timeout(READ_TIMEOUT, from.fill_buf()).await.map_err(|_| FrameError::Silence)??;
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

/// Takes the complete frames from the start of the buffer, in one allocation. Skips keepalives.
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
        let count = timeout(READ_TIMEOUT, part.read_buf(&mut body)).await.map_err(|_| FrameError::Silence)??;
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

/// Returns the length prefix of a frame.
///
/// # Panics
/// When the frame is longer than 4 GiB, which no limit of a connection allows.
fn length_of(frame: &[u8]) -> [u8; 4] {
    u32::try_from(frame.len()).expect("frames are checked against their limit before").to_be_bytes()
}

/// A frame writer that coalesces small frames. It fails after [`WRITE_TIMEOUT`] without progress.
pub(super) struct Writer<W> {
    to: W,
    /// Buffered small frames.
    gathered: Vec<u8>,
    /// True if the next frames are compressed. Change it only after a flush.
    pub(super) compresses: bool,
    history: History,
}

impl<W: AsyncWrite + Unpin> Writer<W> {
    pub(super) fn new(to: W) -> Self {
        Self { to, gathered: Vec::new(), compresses: false, history: History::default() }
    }

    /// Writes a frame, which may stay buffered until the next flush.
    pub(super) async fn write(&mut self, frame: &[u8]) -> io::Result<()> {
        let gathered_max = if self.compresses { PACKED_BYTES_MAX - 2 * GATHERED_BYTES } else { LARGE_BYTES };
        if frame.len() >= gathered_max {
            if self.compresses {
                self.write_gathered().await?;
            }
            self.gathered.extend_from_slice(&length_of(frame));
            self.write_plain().await?;
            return write_all(&mut self.to, frame).await;
        }
        self.gathered.extend_from_slice(&length_of(frame));
        self.gathered.extend_from_slice(frame);
        if self.gathered.len() + LARGE_BYTES > GATHERED_BYTES {
            self.write_gathered().await?;
        }
        Ok(())
    }

    /// Writes all buffered frames.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.write_gathered().await?;
        with_write_timeout(self.to.flush()).await
    }

    /// Ends the stream after the flushed frames.
    pub(super) async fn shutdown(&mut self) -> io::Result<()> {
        self.to.shutdown().await
    }

    async fn write_gathered(&mut self) -> io::Result<()> {
        // A keepalive must keep its size, which exempts it from acknowledgement.
        if self.compresses && self.gathered.len() > size_of::<u32>() {
            let packed = self.history.pack(&self.gathered);
            self.gathered.clear();
            self.gathered.extend_from_slice(&length_of(&packed));
            self.gathered.extend_from_slice(&packed);
        }
        self.write_plain().await
    }

    async fn write_plain(&mut self) -> io::Result<()> {
        write_all(&mut self.to, &self.gathered).await?;
        self.gathered.clear();
        self.gathered.shrink_to(2 * GATHERED_BYTES);
        Ok(())
    }
}

async fn write_all(to: &mut (impl AsyncWrite + Unpin), mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match with_write_timeout(to.write(bytes)).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            count => bytes = &bytes[count..],
        }
    }
    Ok(())
}

async fn with_write_timeout<T>(writing: impl Future<Output = io::Result<T>>) -> io::Result<T> {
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
    async fn frames_are_read_in_order_and_keepalives_are_skipped() {
        let mut bytes = Vec::new();
        for frame in [&b"one"[..], b"", b"", b"two"] {
            write(&mut bytes, frame).await.expect("memory does not fail");
        }
        let frames = read_all(&bytes).await;
        assert_eq!(frames, [Ok(Some("one".into())), Ok(Some("two".into())), Ok(None)]);
    }

    #[tokio::test]
    async fn small_frames_are_coalesced_and_large_ones_written_directly() {
        let sizes = [1, LARGE_BYTES - 1, LARGE_BYTES, READ_AHEAD_BYTES + 5, 0].into_iter().chain([1_000; 100]);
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
    async fn complete_frames_are_read_together_without_waiting_for_partial_ones() {
        let (mut near, far) = tokio::io::duplex(1_000);
        let mut far = BufReader::new(far);
        for (sent, taken) in [
            (&b"\0\0\0\x01a\0\0\0\x01b\0\0\0\0"[..], &["a", "b"][..]),
            (b"\0\0\0\x01c\0\0\0\x02d", &["c"]),
            (b"e\0\0", &["de"]),
            (b"\0\x01f", &["f"]),
        ] {
            near.write_all(sent).await.expect("it fits");
            assert_eq!(read_together(&mut far, 1_000).await.expect("frames"), taken);
        }
        drop(near);
        assert!(read_together(&mut far, 1_000).await.expect("a clean close").is_empty());
    }

    #[tokio::test]
    async fn a_truncated_or_oversized_frame_is_an_error() {
        let cut = read_all(&[0, 0, 0, 5, 1, 2]).await;
        assert!(cut[0].as_ref().is_err_and(|error| error.contains("broke")), "{cut:?}");
        let long = read_all(&[0, 0, 3, 233]).await;
        assert!(long[0].as_ref().is_err_and(|error| error.contains("1001 bytes; at most 1000")), "{long:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn reads_time_out_between_frames_and_inside_one() {
        for received in [&[][..], &[0, 0, 0, 5, 1]] {
            let (mut near, far) = tokio::io::duplex(64);
            near.write_all(received).await.expect("fits");
            let (mut far, _near) = (far, near);
            assert!(matches!(read(&mut far, 1_000).await, Err(FrameError::Silence)));
        }
    }
}
