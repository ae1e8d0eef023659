//! Lua 5.1's patterns. Matching can take exponential time, and no hook interrupts Lua's own matcher, so this one checks
//! the script's budget.

use std::ops::Range;

use super::budget::{Budget, Limit};

/// Most captures of a pattern, as in Lua.
const CAPTURES_MAX: usize = 32;
/// Most quantifiers and parentheses in one match. Each takes a stack frame.
const DEPTH_MAX: usize = 1_000;
/// The bytes that are compared between two checks of the time.
const CHECK_INTERVAL: usize = 4_096;

#[derive(Clone, Debug)]
pub(super) enum Capture {
    /// It starts at this offset, and has not ended yet.
    Open(usize),
    Text(Range<usize>),
    /// The offset of an empty pair of parentheses.
    Position(usize),
}

/// The offset at which a match ends, if there is one.
type End = mlua::Result<Option<usize>>;

pub(super) struct Matcher<'a> {
    pub(super) text: &'a [u8],
    pattern: &'a [u8],
    /// True if a match can start only where the search starts.
    pub(super) is_anchored: bool,
    /// The captures of the last match.
    pub(super) captures: Vec<Capture>,
    budget: &'a Budget,
    steps: usize,
    depth: usize,
}

impl<'a> Matcher<'a> {
    /// Creates a matcher. As in Lua 5.1, a zero byte ends the pattern. Without `has_anchor`, a leading `^` is literal.
    pub(super) fn new(budget: &'a Budget, text: &'a [u8], pattern: &'a [u8], has_anchor: bool) -> Self {
        let pattern = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
        let is_anchored = has_anchor && pattern.starts_with(b"^");
        let pattern = &pattern[usize::from(is_anchored)..];
        Self { text, pattern, is_anchored, captures: Vec::new(), budget, steps: 0, depth: 0 }
    }

    /// Returns the first match that starts at or after `from`.
    pub(super) fn search(&mut self, from: usize) -> mlua::Result<Option<Range<usize>>> {
        for start in (from..=self.text.len()).take(if self.is_anchored { 1 } else { usize::MAX }) {
            self.captures.clear();
            if let Some(end) = self.attempt(start, 0)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    /// Like [`Self::search`], for plain text instead of the pattern.
    pub(super) fn search_plain(&mut self, from: usize, needle: &[u8]) -> mlua::Result<Option<Range<usize>>> {
        for start in from..=self.text.len() {
            self.spend(1 + needle.len() / 64)?;
            if self.text[start..].starts_with(needle) {
                return Ok(Some(start..start + needle.len()));
            }
        }
        Ok(None)
    }

    fn spend(&mut self, steps: usize) -> mlua::Result<()> {
        self.steps += steps;
        if self.steps < CHECK_INTERVAL {
            return Ok(());
        }
        self.steps = 0;
        self.budget.check_time()
    }

    /// Matches the pattern from `item` on against the text from `at` on. The captures are unchanged if it fails.
    fn attempt(&mut self, at: usize, item: usize) -> End {
        if self.depth == DEPTH_MAX {
            return Err(self.budget.exceed(Limit::Unsupported("pattern too complex")));
        }
        self.depth += 1;
        let end = self.sequence(at, item);
        self.depth -= 1;
        end
    }

    fn sequence(&mut self, mut at: usize, mut item: usize) -> End {
        loop {
            self.spend(1)?;
            let (end, next) = match self.pattern[item..] {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', ..] => return self.open(Capture::Position(at), at, item + 2),
                [b'(', ..] => return self.open(Capture::Open(at), at, item + 1),
                [b')', ..] => return self.close(at, item + 1),
                [b'%', b'b', open, close, ..] => (self.balanced(at, open, close)?, item + 4),
                [b'%', b'b', ..] => return Err(mlua::Error::runtime("unbalanced pattern")),
                [b'%', b'f', b'[', ..] => {
                    let set = self.class(item + 2)?;
                    let is_in = |at: Option<usize>| matches(set, at.and_then(|at| self.text.get(at)).map_or(0, |b| *b));
                    ((!is_in(at.checked_sub(1)) && is_in(Some(at))).then_some(at), item + 2 + set.len())
                }
                [b'%', b'f', ..] => return Err(mlua::Error::runtime("missing '[' after '%f' in pattern")),
                [b'%', digit @ b'0'..=b'9', ..] => (self.back_reference(at, digit)?, item + 2),
                _ => {
                    let class = self.class(item)?;
                    let next = item + class.len();
                    if let Some(quantifier @ (b'?' | b'*' | b'+' | b'-')) = self.pattern.get(next) {
                        return self.repeat(at, class, *quantifier, next + 1);
                    }
                    (self.accepts(class, at)?.then_some(at + 1), next)
                }
            };
            let Some(end) = end else { return Ok(None) };
            (at, item) = (end, next);
        }
    }

    /// Returns the class at `item`: a byte, an escape sequence or a set.
    fn class(&mut self, item: usize) -> mlua::Result<&'a [u8]> {
        let rest = &self.pattern[item..];
        let length = match rest {
            [b'%'] => return Err(mlua::Error::runtime("malformed pattern (ends with '%')")),
            [b'%', ..] => 2,
            [b'[', ..] => {
                // The first member may be a `]`.
                let mut end = if rest.starts_with(b"[^") { 2 } else { 1 };
                loop {
                    let member =
                        rest.get(end).ok_or_else(|| mlua::Error::runtime("malformed pattern (missing ']')"))?;
                    end += if *member == b'%' { 2 } else { 1 };
                    if rest.get(end) == Some(&b']') {
                        break end + 1;
                    }
                }
            }
            _ => 1,
        };
        self.spend(length)?;
        Ok(&rest[..length])
    }

    fn accepts(&mut self, class: &[u8], at: usize) -> mlua::Result<bool> {
        self.spend(class.len())?;
        Ok(self.text.get(at).is_some_and(|byte| matches(class, *byte)))
    }

    fn repeat(&mut self, at: usize, class: &[u8], quantifier: u8, next: usize) -> End {
        let mut last = at;
        if quantifier == b'-' {
            loop {
                match self.attempt(last, next)? {
                    None if self.accepts(class, last)? => last += 1,
                    end => return Ok(end),
                }
            }
        }
        while (quantifier != b'?' || last == at) && self.accepts(class, last)? {
            last += 1;
        }
        for end in (at + usize::from(quantifier == b'+')..=last).rev() {
            if let Some(end) = self.attempt(end, next)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn open(&mut self, capture: Capture, at: usize, next: usize) -> End {
        if self.captures.len() == CAPTURES_MAX {
            return Err(mlua::Error::runtime("too many captures"));
        }
        self.captures.push(capture);
        let end = self.attempt(at, next)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, next: usize) -> End {
        let open = self.captures.iter().enumerate().rev().find_map(|(index, capture)| match capture {
            Capture::Open(start) => Some((index, *start)),
            _ => None,
        });
        let (index, start) = open.ok_or_else(|| mlua::Error::runtime("invalid pattern capture"))?;
        self.captures[index] = Capture::Text(start..at);
        let end = self.attempt(at, next)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    fn balanced(&mut self, at: usize, open: u8, close: u8) -> End {
        if self.text.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut depth = 1_usize;
        for end in at + 1..self.text.len() {
            self.spend(1)?;
            depth = if self.text[end] == close { depth - 1 } else { depth + usize::from(self.text[end] == open) };
            if depth == 0 {
                return Ok(Some(end + 1));
            }
        }
        Ok(None)
    }

    fn back_reference(&mut self, at: usize, digit: u8) -> End {
        let earlier = match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))) {
            Some(Capture::Text(range)) => &self.text[range.clone()],
            Some(Capture::Position(_)) => return Ok(None),
            Some(Capture::Open(_)) | None => return Err(mlua::Error::runtime("invalid capture index")),
        };
        self.spend(earlier.len())?;
        Ok(self.text[at..].starts_with(earlier).then_some(at + earlier.len()))
    }
}

fn matches(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', name] => is_in_class(*name, byte),
        [b'[', b'^', members @ .., b']'] => !is_in_set(members, byte),
        [b'[', members @ .., b']'] => is_in_set(members, byte),
        literal => literal == [byte],
    }
}

fn is_in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, rest) = match members {
            [] => return false,
            // A range has taken the first half of an escape sequence, so Lua escapes the closing bracket.
            [b'%'] => return byte == b']',
            [b'%', name, rest @ ..] => (is_in_class(*name, byte), rest),
            [first, b'-', last, rest @ ..] => ((*first..=*last).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_member {
            return true;
        }
        members = rest;
    }
}

fn is_in_class(name: u8, byte: u8) -> bool {
    let is_member = match name.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return name == byte,
    };
    is_member != name.is_ascii_uppercase()
}
