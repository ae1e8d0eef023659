//! The input of a restore or a check: a file or standard input, plain or compressed with gzip.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

use flate2::read::MultiGzDecoder;

use quorate_server::text;

/// The magic numbers of other compression formats, and the tools that decompress them.
const COMPRESSED: [(&[u8], &str); 4] =
    [(b"\x28\xb5\x2f\xfd", "zstd"), (b"\xfd7zX", "xz"), (b"BZh", "bzip2"), (b"\x04\x22\x4d\x18", "lz4")];

/// Opens a file; `-` is standard input.
pub(in crate::cli) fn open(path: &Path) -> io::Result<Box<dyn BufRead + Send>> {
    let mut input: Box<dyn Read + Send> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let mut start = Vec::new();
    input.by_ref().take(4).read_to_end(&mut start)?;
    let refused = |reason: String| Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    if let Some((_, program)) = COMPRESSED.iter().find(|(magic, _)| start.starts_with(magic)) {
        return refused(format!(
            "it is compressed with {program}: pipe it through `{program} -dc`, with - as the file"
        ));
    }
    if text::is_utf16(&start) {
        return refused("it looks like UTF-16: convert it with `iconv -f UTF-16 -t UTF-8`".into());
    }
    let is_gzip = start.starts_with(b"\x1f\x8b");
    let input = Cursor::new(start).chain(input);
    Ok(if is_gzip { Box::new(BufReader::new(MultiGzDecoder::new(input))) } else { Box::new(BufReader::new(input)) })
}
