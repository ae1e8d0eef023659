//! Random commands on collections that grow beyond one value and shrink back, on Redis and on Quorate.

use quorate_core::rng::Rng;
use quorate_redis::limits::SMALL_MEMBERS_MAX;

use super::super::client::{Client, Value};
use super::equivalence::are_equivalent;
use super::generator::Target;

/// The keys, each with the command that counts its members, and the one that returns them. All scores of `lex` are equal.
const KEYS: [(&str, &str, &str); 5] = [
    ("hash", "hlen", "hgetall hash"),
    ("set", "scard", "smembers set"),
    ("list", "llen", "lrange list 0 -1"),
    ("zset", "zcard", "zrange zset 0 -1 withscores"),
    ("lex", "zcard", "zrange lex 0 -1"),
];

/// Commands on each key that add members, and that remove them. `[…]` is repeated hundreds of times.
const BULK: [(&str, &str); 5] = [
    ("hset hash [NAME NUMBER]", "hdel hash [NAME NAME]"),
    ("sadd set [NAME]", "srem set [NAME NAME]"),
    ("rpush list [NAME]", "ltrim list 200 -200"),
    ("zadd zset [NUMBER NAME]", "zrem zset [NAME NAME]"),
    ("zadd lex [0 NAME]", "zremrangebyrank lex 150 500"),
];

const COMMANDS: &[&str] = &[
    "hget hash NAME",
    "hmget hash NAME NAME NAME",
    "hincrby hash NAME NUMBER",
    "hsetnx hash NAME 1",
    "hdel hash NAME NAME",
    "hrandfield hash INDEX withvalues",
    "hvals hash",
    "sismember set NAME",
    "smove set other NAME",
    "smove other set NAME",
    "sinter set other",
    "sdiff other set",
    "sdiffstore third set other",
    "sunionstore set third other",
    "sintercard 2 set third",
    "srandmember set INDEX",
    "lindex list INDEX",
    "lrange list INDEX INDEX",
    "lset list INDEX NAME",
    "linsert list before NAME NAME",
    "lrem list -2 NAME",
    "lpos list NAME rank -1 count 2",
    "lpush list NAME NAME",
    "lpop list 7",
    "lmove list list right left",
    "zscore zset NAME",
    "zrevrank zset NAME",
    "zincrby zset NUMBER NAME",
    "zadd zset gt ch NUMBER NAME NUMBER NAME",
    "zcount zset (NUMBER NUMBER",
    "zrevrange zset INDEX INDEX withscores",
    "zrangebyscore zset NUMBER (NUMBER limit 3 NUMBER",
    "zrange zset NUMBER NUMBER byscore rev limit NUMBER -1",
    "zremrangebyscore zset 50 51",
    "zpopmax zset 3",
    "zrangestore stored zset 0 INDEX",
    "zrank stored NAME",
    "copy zset stored replace",
    "zlexcount lex (NAME +",
    "zrangebylex lex (NAME (NAME limit NUMBER 20",
    "zrevrangebylex lex (NAME - limit 0 20",
];

fn expand(template: &str, rng: &mut Rng) -> Vec<Vec<u8>> {
    let line = match template.split_once(" [") {
        Some((start, part)) => start.to_owned() + &format!(" {}", part.trim_end_matches(']')).repeat(400),
        None => template.into(),
    };
    let argument = |word: &str| {
        let (bracket, word) = word.split_at(usize::from(word.starts_with('(')));
        match word {
            "NAME" => format!("{bracket}member-{}", rng.below(2_500)),
            "NUMBER" => format!("{bracket}{}", rng.below(100)),
            "INDEX" => (rng.below(2_800).cast_signed() - 1_400).to_string(),
            _ => word.into(),
        }
    };
    line.split(' ').map(argument).map(Vec::from).collect()
}

/// Sends commands in one write to both servers. Returns the responses.
fn compare(clients: &mut [Client; 2], commands: &[Vec<Vec<u8>>]) -> Vec<Value> {
    let [redis, quorate] = clients.each_mut().map(|client| {
        client.send(commands);
        commands.iter().map(|_| client.read()).collect::<Vec<_>>()
    });
    for (args, (redis, quorate)) in commands.iter().zip(redis.iter().zip(&quorate)) {
        let line = args.join(&b' ').escape_ascii().to_string();
        let [expected, found] = [redis, quorate].map(Value::to_string);
        // As for an eventual key, the fields of a large hash have no specified order.
        let is_same = are_equivalent(Target::Siblings, args, redis, quorate);
        assert!(is_same, "{line:.200}\n  Redis:   {expected:.300}\n  Quorate: {found:.300}");
    }
    redis
}

/// Runs rounds of commands until each key has become large and small again `cycles` times. `ports` are those of Redis
/// and of Quorate.
pub(super) fn run(ports: [u16; 2], seed: u64, cycles: u64) {
    let mut clients = ports.map(Client::connect);
    let mut rng = Rng::labelled(seed, "large collections");
    // For each key, an even number while it must grow.
    let mut phases = [0; KEYS.len()];
    for round in 0.. {
        if phases.iter().all(|phase| *phase >= 2 * cycles) {
            break;
        }
        assert!(round < 100 * cycles, "the collections do not cross the boundary: {phases:?}");
        let bulk = BULK.iter().zip(phases).map(|((grow, shrink), phase)| if phase % 2 == 0 { *grow } else { *shrink });
        let mut templates: Vec<&str> = bulk.collect();
        templates.extend((0..30).map(|_| COMMANDS[rng.below(COMMANDS.len() as u64) as usize]));
        let commands: Vec<_> = templates.iter().map(|template| expand(template, &mut rng)).collect();
        let per_write = [1, commands.len()][rng.below(2) as usize];
        commands.chunks(per_write).for_each(|commands| drop(compare(&mut clients, commands)));
        for ((key, count, all), phase) in KEYS.into_iter().zip(&mut phases) {
            let reads = [expand(&format!("{count} {key}"), &mut rng), expand(all, &mut rng)];
            let Value::Integer(members) = compare(&mut clients, &reads)[0] else { panic!("not a count") };
            let beyond = members - SMALL_MEMBERS_MAX as i64;
            *phase += u64::from(if *phase % 2 == 0 { beyond > 500 } else { beyond < 0 });
        }
    }
}
