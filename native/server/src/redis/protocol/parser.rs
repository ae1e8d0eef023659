//! Parses requests: RESP arrays of bulk strings, and inline commands. It is incremental, looks at each byte a bounded
//! number of times, and allocates only for bytes that have arrived.

use bytes::Bytes;
use quorate_redis::number::integer;

use super::inline;
use crate::redis::limits::{
    ARGUMENT_OVERHEAD_BYTES, BULK_BYTES_MAX, COMMAND_STATE_BYTES, LINE_BYTES_MAX, UNAUTHENTICATED_ARGUMENTS_MAX,
    UNAUTHENTICATED_BYTES_MAX,
};

/// The arguments for which space is allocated before they arrive.
const PREALLOCATED_ARGUMENTS: usize = 16;

/// The sizes that a client may send.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) is_authenticated: bool,
    pub(crate) argument_bytes: usize,
    /// The limit of [`memory_of`] a command.
    pub(crate) command_bytes: usize,
    /// The same limit for a delete or an existence check.
    pub(crate) divisible_bytes: usize,
}

impl Bounds {
    /// Returns the limit for a command, and for a transaction up to that command.
    pub(crate) fn of_command(self, args: &[Bytes]) -> usize {
        if args.first().is_some_and(|name| crate::redis::divisible::is_command(name)) {
            self.divisible_bytes
        } else {
            self.command_bytes
        }
    }
}

/// A command's name and arguments, of which there is at least one; or the reason why it was skipped.
pub(crate) type Request = Result<Vec<Bytes>, TooLarge>;

/// A well-formed command that exceeds a limit. The connection stays usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TooLarge {
    #[error("an argument of {bytes} bytes exceeds this port's limit of {max} bytes: see --max-value-size")]
    Argument { bytes: usize, max: usize },
    #[error("the command exceeds the limit of {max} bytes, counting {ARGUMENT_OVERHEAD_BYTES} more for each argument")]
    Command { max: usize },
    #[error("the keys of WATCH are too large, so the next EXEC will abort")]
    Watch,
}

/// Input after which the connection must close. The messages are those of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProtocolError {
    #[error("too big inline request")]
    LongInline,
    #[error("unbalanced quotes in request")]
    UnbalancedQuotes,
    #[error("too big mbulk count string")]
    LongCount,
    #[error("invalid multibulk length")]
    InvalidCount,
    #[error("unauthenticated multibulk length")]
    UnauthenticatedCount,
    #[error("too big bulk count string")]
    LongLength,
    #[error("expected '$', got '{0}'")]
    NotBulk(char),
    #[error("invalid bulk length")]
    InvalidLength,
    #[error("unauthenticated bulk length")]
    UnauthenticatedLength,
    /// A web page can make a browser send HTTP to any port, with commands in the body.
    #[error("this port does not serve HTTP")]
    Http,
}

/// Returns the memory that the arguments of a command take.
pub(crate) fn memory_of(args: &[Bytes]) -> usize {
    args.iter().map(|arg| arg.len() + ARGUMENT_OVERHEAD_BYTES).sum()
}

/// Returns the charge for commands that wait for their execution, given the [`memory_of`] their arguments. The stored
/// names of their keys take as much again.
pub(crate) const fn charge_of(bytes: usize, commands: usize) -> usize {
    2 * bytes + commands * COMMAND_STATE_BYTES
}

/// The state between two reads.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    args: Vec<Bytes>,
    /// The memory of `args`, including the one that is arriving.
    bytes: usize,
    /// The arguments of the current array that are not complete.
    missing: usize,
    /// The bytes to consume for the current argument, including its line break; 0 before its header.
    bulk_bytes: usize,
    /// Set while the rest of a command is skipped.
    too_large: Option<TooLarge>,
    /// The bytes at the start of the input that are known not to end a line.
    scanned: usize,
}

impl Parser {
    /// Returns true if a command has begun, and some of its bytes have been consumed.
    pub(crate) const fn is_within_command(&self) -> bool {
        self.missing > 0
    }

    /// Returns the memory of the arguments that it holds.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes.saturating_sub(self.bulk_bytes)
    }

    /// Consumes input up to the end of the next request. After `None`, the next input must begin with the bytes that
    /// were left.
    pub(crate) fn next(&mut self, input: &mut &[u8], bounds: Bounds) -> Result<Option<Request>, ProtocolError> {
        while self.missing == 0 {
            match input.first() {
                None => return Ok(None),
                Some(b'*') => {
                    let Some(line) = self.header(input, ProtocolError::LongCount)? else { return Ok(None) };
                    self.begin_array(line, bounds)?;
                }
                Some(_) => {
                    let Some(end) = self.find(b'\n', input, ProtocolError::LongInline)? else { return Ok(None) };
                    let args = inline::split(&self.take(input, end + 1)[..end]);
                    match args.ok_or(ProtocolError::UnbalancedQuotes)? {
                        args if args.is_empty() => {}
                        args if is_http(&args) => return Err(ProtocolError::Http),
                        args => return Ok(Some(Ok(args))),
                    }
                }
            }
        }
        while self.missing > 0 {
            if self.bulk_bytes == 0 {
                let Some(line) = self.header(input, ProtocolError::LongLength)? else { return Ok(None) };
                self.begin_bulk(line, bounds)?;
            }
            if !self.read_bulk(input) {
                return Ok(None);
            }
        }
        let Self { args, too_large, .. } = std::mem::take(self);
        Ok(Some(too_large.map_or(Ok(args), Err)))
    }

    /// Returns the position of the byte that ends a line.
    fn find(&mut self, end: u8, input: &[u8], too_long: ProtocolError) -> Result<Option<usize>, ProtocolError> {
        let window = &input[..input.len().min(LINE_BYTES_MAX + 1)];
        let found = window[self.scanned..].iter().position(|byte| *byte == end).map(|at| self.scanned + at);
        self.scanned = found.unwrap_or(window.len());
        if self.scanned > LINE_BYTES_MAX { Err(too_long) } else { Ok(found) }
    }

    fn take<'a>(&mut self, input: &mut &'a [u8], count: usize) -> &'a [u8] {
        let taken;
        (taken, *input) = input.split_at(count);
        self.scanned = 0;
        taken
    }

    /// Consumes a line with a type and a number, and returns it with its `\r`.
    fn header<'a>(&mut self, input: &mut &'a [u8], too_long: ProtocolError) -> Result<Option<&'a [u8]>, ProtocolError> {
        let end = self.find(b'\r', input, too_long)?.filter(|end| end + 2 <= input.len());
        Ok(end.map(|end| &self.take(input, end + 2)[..=end]))
    }

    fn begin_array(&mut self, line: &[u8], bounds: Bounds) -> Result<(), ProtocolError> {
        let count = number_in(line).filter(|count| *count <= i32::MAX.into()).ok_or(ProtocolError::InvalidCount)?;
        // An empty or negative array is ignored.
        self.missing = usize::try_from(count).unwrap_or(0);
        if !bounds.is_authenticated && self.missing > UNAUTHENTICATED_ARGUMENTS_MAX {
            return Err(ProtocolError::UnauthenticatedCount);
        }
        self.args.reserve_exact(self.missing.min(PREALLOCATED_ARGUMENTS));
        Ok(())
    }

    fn begin_bulk(&mut self, line: &[u8], bounds: Bounds) -> Result<(), ProtocolError> {
        if line[0] != b'$' {
            return Err(ProtocolError::NotBulk(line[0].into()));
        }
        let length = number_in(line).and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|length| *length <= BULK_BYTES_MAX).ok_or(ProtocolError::InvalidLength)?;
        if !bounds.is_authenticated && length > UNAUTHENTICATED_BYTES_MAX {
            return Err(ProtocolError::UnauthenticatedLength);
        }
        self.bulk_bytes = length + 2;
        if self.too_large.is_none() {
            self.bytes += length + ARGUMENT_OVERHEAD_BYTES;
            if length > bounds.argument_bytes {
                self.skip(TooLarge::Argument { bytes: length, max: bounds.argument_bytes });
            } else if self.bytes > bounds.command_bytes && self.bytes > bounds.of_command(&self.args) {
                self.skip(TooLarge::Command { max: bounds.of_command(&self.args) });
            }
        }
        Ok(())
    }

    fn skip(&mut self, reason: TooLarge) {
        let is_watch = self.args.first().is_some_and(|name| name.eq_ignore_ascii_case(b"watch"));
        let reason = if is_watch { TooLarge::Watch } else { reason };
        (self.too_large, self.args, self.bytes) = (Some(reason), Vec::new(), 0);
    }

    /// Returns true once the current argument is complete.
    fn read_bulk(&mut self, input: &mut &[u8]) -> bool {
        if self.too_large.is_some() {
            self.bulk_bytes -= self.take(input, self.bulk_bytes.min(input.len())).len();
        } else if input.len() >= self.bulk_bytes {
            // A copy, because a stored argument would keep the whole input buffer alive.
            let bulk = self.take(input, self.bulk_bytes);
            self.args.push(Bytes::copy_from_slice(&bulk[..bulk.len() - 2]));
            self.bulk_bytes = 0;
        }
        self.missing -= usize::from(self.bulk_bytes == 0);
        self.bulk_bytes == 0
    }
}

/// Parses what is between the type of a line and its `\r`.
fn number_in(line: &[u8]) -> Option<i64> {
    integer(line.get(1..line.len() - 1)?).ok()
}

/// Returns true for an HTTP request line or `Host` header.
fn is_http(args: &[Bytes]) -> bool {
    let is_request_line =
        matches!(args, [_, path, version] if path.starts_with(b"/") && version.starts_with(b"HTTP/1."));
    is_request_line || args[0].eq_ignore_ascii_case(b"post") || args[0].eq_ignore_ascii_case(b"host:")
}
