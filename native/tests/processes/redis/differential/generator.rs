//! Seeded random commands from the templates of `grammar`. Some get missing, surplus or malformed arguments.

use xxhash_rust::xxh64::xxh64;

use super::eventual;
use super::grammar::{CALLERS, FILLING, ON_KEYS, OUTSIDE_SCRIPTS, OUTSIDE_TRANSACTIONS, pool};

/// A command's name and arguments.
pub(super) type Args = Vec<Vec<u8>>;

/// The characters between the words of a template.
const SYNTAX: [char; 5] = [' ', '|', ',', '?', '+'];
/// The words for keys, one for each type.
const KEY_WORDS: &[&str] = &["STRING", "HASH", "SET", "LIST", "ZSET"];
/// The least TTL, in seconds or milliseconds. No key expires during a run, except at once.
const TIME_MIN: u64 = 10_000_000_000;

/// The keys on which the commands run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Strong,
    /// Eventual keys with the default strategy.
    Siblings,
    /// Eventual keys with last-writer-wins.
    Lww,
}

impl Target {
    pub(super) fn supports(self, args: &[Vec<u8>]) -> bool {
        self == Self::Strong || eventual::supports(args, self == Self::Lww)
    }
}

pub(super) struct Generator {
    target: Target,
    seed: u64,
    draws: u64,
}

impl Generator {
    pub(super) const fn new(target: Target, seed: u64) -> Self {
        Self { target, seed, draws: 0 }
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.draws += 1;
        xxh64(&self.draws.to_le_bytes(), self.seed) % bound
    }

    fn choose<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }

    /// Returns at least `count` commands.
    pub(super) fn commands(&mut self, count: u64, is_in_transaction: bool) -> Vec<Args> {
        let mut commands = Vec::new();
        while (commands.len() as u64) < count {
            let templates = match self.below(100) {
                0..2 if !is_in_transaction => OUTSIDE_TRANSACTIONS,
                0..8 => OUTSIDE_SCRIPTS,
                8..30 => FILLING,
                _ => ON_KEYS,
            };
            let template = self.choose(templates);
            let mut args = self.expand(template);
            while self.below(8) == 0 {
                self.mutate(&mut args);
            }
            if !is_comparable(&args) || !self.target.supports(&args) {
                continue;
            }
            if self.target != Target::Strong {
                eventual::shorten_ttls(&mut args, TIME_MIN, |bound| self.below(bound));
            }
            // The servers pop different members. Both must be left with the same number, and then start afresh.
            let popped = args.get(1).filter(|_| args[0] == b"spop").cloned();
            if self.below(10) == 0 {
                let is_keyword = |arg: &&mut Vec<u8>| template.split(SYNTAX).any(|word| word.as_bytes() == &arg[..]);
                args.iter_mut().filter(is_keyword).for_each(|arg| arg.make_ascii_uppercase());
            }
            if self.target == Target::Strong && templates == ON_KEYS && self.below(12) == 0 {
                let call = ["eval", self.choose(CALLERS), &args.len().to_string()].map(Vec::from);
                args.splice(..0, call);
            }
            commands.push(args);
            commands.extend(popped.iter().flat_map(|key| ["scard", "del"].map(|name| vec![name.into(), key.clone()])));
        }
        commands
    }

    pub(super) fn watch(&mut self) -> Args {
        self.expand("watch KEY+")
    }

    /// Returns the commands from `MULTI` to `EXEC` or `DISCARD`.
    pub(super) fn transaction(&mut self) -> Vec<Args> {
        let count = self.below(6);
        let mut commands = [vec![self.expand("multi")], self.commands(count, true)].concat();
        if self.target == Target::Strong && self.below(20) == 0 {
            commands.push(self.expand("watch,KEY"));
        }
        commands.push(self.expand("exec|exec|exec|exec|exec|exec|exec|discard"));
        commands
    }

    /// Returns a command that matches a template.
    fn expand(&mut self, template: &str) -> Args {
        let mut args = Vec::new();
        for word in template.split(' ') {
            let (choices, count) = match word.split_at(word.len() - 1) {
                (choices, "?") => (choices, self.below(2)),
                (choices, "+") => (choices, 1 + self.below(3)),
                _ => (word, 1),
            };
            for _ in 0..count {
                let choice = self.choose(&choices.split('|').collect::<Vec<_>>());
                args.extend(choice.split(',').map(|word| self.argument(word)));
            }
        }
        args
    }

    fn argument(&mut self, word: &str) -> Vec<u8> {
        let is_any_key = word == "KEY" || KEY_WORDS.contains(&word) && self.below(25) == 0;
        let word = if is_any_key { self.choose(KEY_WORDS) } else { word };
        match pool(word) {
            Some(pool) => self.choose(pool).into(),
            // Times are far apart, so that no comparison of two depends on the moment of a command.
            None if word == "TIME" => (TIME_MIN + self.below(1_000 * TIME_MIN)).to_string().into(),
            None => word.into(),
        }
    }

    /// Changes the arguments after the name.
    fn mutate(&mut self, args: &mut Args) {
        let (at, malformed) = (1 + self.below(args.len() as u64) as usize, self.argument("MALFORMED"));
        match self.below(6) {
            0 => args.truncate(at),
            1 => args.insert(at, malformed),
            _ if at == args.len() => args.push(args[at - 1].clone()),
            2 => drop(args.remove(at)),
            _ => args[at] = malformed,
        }
    }
}

/// Returns false if the result depends on timing or on a documented limit, or if Redis 7.0 cannot handle the command.
fn is_comparable(args: &Args) -> bool {
    let number = |arg: &[u8]| quorate_redis::number::integer(arg).ok();
    let at = |index: usize| args.get(index).and_then(|arg| number(arg)).unwrap_or(0);
    let after = |options: &'static [&str]| {
        let is_option = |arg: &[u8]| options.iter().any(|option| arg.eq_ignore_ascii_case(option.as_bytes()));
        args.windows(2).filter(move |pair| is_option(&pair[0])).filter_map(|pair| number(&pair[1]))
    };
    let is_soon = |time: i64| (1..TIME_MIN.cast_signed()).contains(&time);
    // Offsets from here to Redis's limit make strings above Quorate's.
    let is_far = |offset: i64| (1 << 20..1 << 32).contains(&offset);
    match &args[0][..] {
        b"set" | b"getex" => !after(&["ex", "px", "exat"]).any(is_soon),
        b"setex" | b"psetex" | b"expire" | b"pexpire" | b"expireat" => !is_soon(at(2)),
        b"setbit" | b"setrange" => !args[1..].iter().filter_map(|arg| number(arg)).any(is_far),
        // Redis pages through a set that is not all integers.
        b"sscan" => args.len() < 3 || args[2] == b"0" && after(&["count"]).next_back().is_some_and(|count| count != 1),
        // Redis would never finish its response, or overflow.
        b"srandmember" | b"hrandfield" | b"zrandmember" => at(2) != -i64::MAX,
        b"lmpop" | b"zmpop" => at(1) != i64::MAX,
        b"lpos" => !after(&["rank"]).any(|rank| rank == i64::MIN),
        _ => true,
    }
}
