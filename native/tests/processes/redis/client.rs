//! A minimal RESP client. It keeps all types of RESP2 and RESP3 apart.

use std::fmt;
use std::io::{BufRead as _, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;

use crate::support::TIMEOUT;

/// A response. It displays on one line, such as `[+OK, :1, "text", nil]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Value {
    Status(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
    Verbatim(Vec<u8>),
    Double(String),
    Boolean(bool),
    /// `$-1`
    NilBulk,
    /// `*-1`
    NilArray,
    /// `_`
    Null,
    Array(Vec<Self>),
    Set(Vec<Self>),
    Map(Vec<(Self, Self)>),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |items: &[Self]| items.iter().map(Self::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Status(text) => write!(f, "+{text}"),
            Self::Error(text) => write!(f, "-{text}"),
            Self::Integer(number) => write!(f, ":{number}"),
            Self::Bulk(bytes) => write!(f, "\"{}\"", bytes.escape_ascii()),
            Self::Verbatim(bytes) => write!(f, "=\"{}\"", bytes.escape_ascii()),
            Self::Double(text) => write!(f, ",{text}"),
            Self::Boolean(value) => write!(f, "#{value}"),
            Self::NilBulk => f.write_str("nil"),
            Self::NilArray => f.write_str("*nil"),
            Self::Null => f.write_str("null"),
            Self::Array(items) => write!(f, "[{}]", list(items)),
            Self::Set(items) => write!(f, "~[{}]", list(items)),
            Self::Map(pairs) => {
                let pairs: Vec<_> = pairs.iter().map(|(key, value)| format!("{key}: {value}")).collect();
                write!(f, "{{{}}}", pairs.join(", "))
            }
        }
    }
}

/// Encodes a command as a RESP array.
pub(crate) fn encode(args: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let bulk = |arg: &[u8]| [format!("${}\r\n", arg.len()).as_bytes(), arg, b"\r\n"].concat();
    format!("*{}\r\n", args.len()).bytes().chain(args.iter().flat_map(|arg| bulk(arg.as_ref()))).collect()
}

/// One connection.
pub(crate) struct Client<S = TcpStream>(BufReader<S>);

/// Opens a socket with timeouts to a port of this machine.
pub(crate) fn socket(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("the port is open");
    stream.set_read_timeout(Some(TIMEOUT)).and_then(|()| stream.set_write_timeout(Some(TIMEOUT))).expect("a socket");
    stream.set_nodelay(true).expect("a socket");
    stream
}

impl Client {
    pub(crate) fn connect(port: u16) -> Self {
        Self::over(socket(port))
    }
}

impl<S: Read + Write> Client<S> {
    pub(crate) fn over(stream: S) -> Self {
        Self(BufReader::new(stream))
    }

    pub(crate) fn stream(&mut self) -> &mut S {
        self.0.get_mut()
    }

    pub(crate) fn send_bytes(&mut self, bytes: &[u8]) {
        self.stream().write_all(bytes).expect("the server reads");
    }

    /// Sends commands in one write.
    pub(crate) fn send(&mut self, commands: &[Vec<impl AsRef<[u8]>>]) {
        self.send_bytes(&commands.iter().flat_map(|args| encode(args)).collect::<Vec<_>>());
    }

    /// Sends one command, and returns its response.
    pub(crate) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> Value {
        self.send_bytes(&encode(args));
        self.read()
    }

    /// Sends a command whose arguments are separated by spaces, and displays its response.
    pub(crate) fn run(&mut self, line: &str) -> String {
        self.call(&line.split(' ').collect::<Vec<_>>()).to_string()
    }

    /// Sends such commands in one write, and compares their responses. An expected error may be only the start of one.
    #[track_caller]
    pub(crate) fn expect(&mut self, cases: &[(&str, &str)]) {
        self.send(&cases.iter().map(|(line, _)| line.split(' ').collect::<Vec<_>>()).collect::<Vec<_>>());
        for (index, (line, expected)) in cases.iter().enumerate() {
            let found = self.read().to_string();
            let is_expected = found == *expected || expected.starts_with('-') && found.starts_with(expected);
            assert!(is_expected, "command {index}, {line}: expected {expected}, found {found}");
        }
    }

    #[track_caller]
    pub(crate) fn read(&mut self) -> Value {
        self.try_read().expect("the connection is open")
    }

    /// Reads a response. Returns `None` if the server has closed the connection.
    pub(crate) fn try_read(&mut self) -> Option<Value> {
        let mut line = Vec::new();
        match self.0.read_until(b'\n', &mut line) {
            Err(error) if error.kind() == ErrorKind::ConnectionReset => return None,
            read => read.expect("a response in time"),
        };
        let (kind, text) = line.split_first()?;
        let text = String::from_utf8_lossy(text.strip_suffix(b"\r\n").expect("a line break")).into_owned();
        let count = || text.parse::<usize>().expect("a length");
        Some(match (*kind, text.as_str()) {
            (b'+', _) => Value::Status(text),
            (b'-', _) => Value::Error(text),
            (b':', _) => Value::Integer(text.parse().expect("an integer")),
            (b',', _) => Value::Double(text),
            (b'#', _) => Value::Boolean(text == "t"),
            (b'_', "") => Value::Null,
            (b'$', "-1") => Value::NilBulk,
            (b'*', "-1") => Value::NilArray,
            (b'$', _) => Value::Bulk(self.read_bulk(count())),
            (b'=', _) => Value::Verbatim(self.read_bulk(count())),
            (b'*', _) => Value::Array((0..count()).map(|_| self.read()).collect()),
            (b'~', _) => Value::Set((0..count()).map(|_| self.read()).collect()),
            (b'%', _) => Value::Map((0..count()).map(|_| (self.read(), self.read())).collect()),
            _ => panic!("not RESP: {}", line.escape_ascii()),
        })
    }

    fn read_bulk(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length + 2];
        self.0.read_exact(&mut bytes).expect("the whole string");
        assert_eq!(bytes.split_off(length), b"\r\n");
        bytes
    }
}
