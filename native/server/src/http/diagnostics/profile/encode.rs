//! Encodes stack samples in pprof's `profile.proto` format.
//!
//! Writes only the fields that a sampling profiler needs. A general Protocol Buffers encoder would take longer to
//! compile than the rest of the profiler.

use std::collections::HashMap;
use std::time::UNIX_EPOCH;

use pprof::{Frames, Report, Symbol};

/// A Protocol Buffers message under construction. As in proto3, fields that are 0 or empty are omitted.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }

    fn number(mut self, field: u32, number: u64) -> Self {
        if number != 0 {
            self.varint(u64::from(field) << 3);
            self.varint(number);
        }
        self
    }

    fn bytes(mut self, field: u32, bytes: &[u8]) -> Self {
        self.varint(u64::from(field) << 3 | 2);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
        self
    }

    fn message(self, field: u32, message: Self) -> Self {
        self.bytes(field, &message.0)
    }

    fn numbers(self, field: u32, numbers: impl IntoIterator<Item = u64>) -> Self {
        let mut packed = Self::default();
        numbers.into_iter().for_each(|number| packed.varint(number));
        self.message(field, packed)
    }
}

/// The string table of a profile: each string is stored once, and referenced by its index.
#[derive(Default)]
struct Texts {
    places: HashMap<String, u64>,
    in_order: Vec<String>,
}

impl Texts {
    fn place(&mut self, text: &str) -> u64 {
        if let Some(place) = self.places.get(text) {
            return *place;
        }
        let place = self.in_order.len() as u64;
        self.places.insert(text.to_owned(), place);
        self.in_order.push(text.to_owned());
        place
    }
}

/// The functions that samples refer to. Each has one location, with the same id.
#[derive(Default)]
struct Functions {
    numbers: HashMap<String, u64>,
    encoded: Vec<(Message, Message)>,
}

impl Functions {
    fn number(&mut self, symbol: &Symbol, texts: &mut Texts) -> u64 {
        let name = symbol.name();
        if let Some(number) = self.numbers.get(&name) {
            return *number;
        }
        let number = self.encoded.len() as u64 + 1;
        let function = Message::default()
            .number(1, number)
            .number(2, texts.place(&name))
            .number(3, texts.place(&symbol.sys_name()))
            .number(4, texts.place(&symbol.filename()));
        let line = Message::default().number(1, number).number(2, symbol.lineno().into());
        self.encoded.push((function, Message::default().number(1, number).message(4, line)));
        self.numbers.insert(name, number);
        number
    }
}

/// Encodes a report: for each stack, the number of samples and the CPU time that they represent.
pub(super) fn encode(report: &Report) -> Vec<u8> {
    let (mut texts, mut functions) = (Texts::default(), Functions::default());
    // The first string must be empty.
    texts.place("");
    let period_ns = 1_000_000_000 / u64::try_from(report.timing.frequency).unwrap_or_default().max(1);
    let mut kind = |name, unit| Message::default().number(1, texts.place(name)).number(2, texts.place(unit));
    let mut profile = Message::default()
        .message(1, kind("samples", "count"))
        .message(1, kind("cpu", "nanoseconds"))
        .message(11, kind("cpu", "nanoseconds"))
        .number(12, period_ns);
    for (stack, count) in &report.data {
        let count = u64::try_from(*count).unwrap_or_default();
        profile = profile.message(2, sample(stack, count, period_ns, &mut texts, &mut functions));
    }
    for (function, location) in functions.encoded {
        profile = profile.message(5, function).message(4, location);
    }
    for text in &texts.in_order {
        profile = profile.bytes(6, text.as_bytes());
    }
    let began = report.timing.start_time.duration_since(UNIX_EPOCH).unwrap_or_default();
    let nanoseconds = |duration: std::time::Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    profile.number(9, nanoseconds(began)).number(10, nanoseconds(report.timing.duration)).0
}

fn sample(stack: &Frames, count: u64, period_ns: u64, texts: &mut Texts, functions: &mut Functions) -> Message {
    let places: Vec<u64> = stack.frames.iter().flatten().map(|symbol| functions.number(symbol, texts)).collect();
    let thread = Message::default().number(1, texts.place("thread")).number(2, texts.place(&stack.thread_name_or_id()));
    Message::default().numbers(1, places).numbers(2, [count, count.saturating_mul(period_ns)]).message(3, thread)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_follow_the_protobuf_encoding() {
        let encoded = |message: Message| message.0;
        assert_eq!(encoded(Message::default().number(1, 150)), [0x08, 0x96, 0x01]);
        assert_eq!(encoded(Message::default().bytes(2, b"testing")), b"\x12\x07testing");
        assert_eq!(encoded(Message::default().numbers(6, [3, 270, 86_942])), b"\x32\x06\x03\x8e\x02\x9e\xa7\x05");
        assert_eq!(encoded(Message::default().message(3, Message::default().number(1, 150))), b"\x1a\x03\x08\x96\x01");
        assert!(encoded(Message::default().number(1, 0)).is_empty());
    }

    #[test]
    fn the_string_table_has_no_duplicates() {
        let mut texts = Texts::default();
        assert_eq!(["", "a", "b", "a"].map(|text| texts.place(text)), [0, 1, 2, 1]);
        assert_eq!(texts.in_order, ["", "a", "b"]);
    }
}
