//! The commands of the differential test, as templates.
//!
//! A template is a list of words. `a|b` is a choice, `a,b` a sequence within a choice, `a?` optional and `a+` repeated.
//! A word in upper case stands for an argument from a pool; see [`pool`].

/// Commands that make keys grow. They are chosen more often, so that the others find something to work on.
pub(super) const FILLING: &[&str] = &[
    "set STRING VALUE|INTEGER|FLOAT",
    "hset HASH MEMBER,VALUE|MEMBER,INTEGER|MEMBER,FLOAT+",
    "sadd SET MEMBER+ MEMBER+",
    "rpush LIST MEMBER+ MEMBER+",
    "zadd ZSET SCORE,MEMBER|1,MEMBER+ SCORE,MEMBER|1,MEMBER+",
];

/// Commands that work in a transaction and in a script.
pub(super) const ON_KEYS: &[&str] = &[
    // Strings
    "append STRING VALUE",
    "get|getdel|strlen STRING",
    "incr|decr STRING",
    "incrby|decrby STRING INTEGER",
    "incrbyfloat STRING FLOAT",
    "getex STRING EXPIRY,TIME|persist?",
    "getrange|substr STRING INDEX INDEX",
    "getset|setnx STRING VALUE",
    "lcs STRING STRING len|idx? minmatchlen,INDEX? withmatchlen?",
    "mget STRING+",
    "mset|msetnx STRING,VALUE+",
    "set STRING VALUE nx|xx? get? EXPIRY,TIME|keepttl?",
    "set KEY VALUE nx|xx|get|keepttl|EXPIRY,TIME+",
    "setex|psetex STRING TIME VALUE",
    "setrange STRING INDEX VALUE",
    // Bits
    "bitcount STRING INDEX,INDEX|INDEX,INDEX,bit|INDEX,INDEX,byte?",
    "bitpos STRING 0|1 INDEX|INDEX,INDEX|INDEX,INDEX,bit|INDEX,INDEX,byte?",
    "getbit STRING OFFSET",
    "setbit STRING OFFSET 0|1",
    // Keys of any type
    "del|unlink|exists|touch KEY+",
    "type|persist KEY",
    "expire|pexpire|expireat|pexpireat KEY TIME nx|xx? gt|lt?",
    "expire|pexpire|expireat|pexpireat KEY TIME",
    "ttl|pttl KEY",
    "expiretime|pexpiretime KEY",
    "rename|renamenx KEY,KEY|STRING,STRING|HASH,HASH|LIST,LIST",
    "copy KEY,KEY|STRING,STRING|SET,SET|ZSET,ZSET replace?",
    // Hashes
    "hdel|hmget HASH MEMBER+",
    "hexists|hget|hstrlen HASH MEMBER",
    "hgetall|hkeys|hvals|hlen HASH",
    "hincrby HASH MEMBER INTEGER",
    "hincrbyfloat HASH MEMBER FLOAT",
    "hmset|hsetnx HASH MEMBER VALUE",
    "hrandfield HASH INDEX|INDEX,withvalues?",
    "hscan HASH 0 match,PATTERN? count,1000?",
    // Sets
    "scard|smembers SET",
    "sdiff|sinter|sunion SET+",
    "sdiffstore|sinterstore|sunionstore SET SET+",
    "sintercard 1,SET|2,SET,SET limit,INDEX?",
    "sismember SET MEMBER",
    "smismember|srem SET MEMBER+",
    "smove SET SET MEMBER",
    "spop|srandmember SET INDEX?",
    "sscan SET 0 match,PATTERN? count,1000",
    // Lists
    "lindex LIST INDEX",
    "linsert LIST before|after MEMBER MEMBER",
    "llen LIST",
    "lmove LIST LIST left|right left|right",
    "lmpop 1,LIST|2,LIST,LIST left|right count,INDEX?",
    "lpop|rpop LIST INDEX?",
    "lpos LIST MEMBER rank,INDEX? count,INDEX? maxlen,INDEX?",
    "lpush|lpushx|rpushx LIST MEMBER+",
    "lrange|ltrim LIST INDEX INDEX",
    "lrem|lset LIST INDEX MEMBER",
    "rpoplpush LIST LIST",
    // Sorted sets
    "zadd ZSET nx|xx? gt|lt? ch? SCORE,MEMBER+",
    "zadd ZSET nx|xx? gt|lt? ch? incr SCORE MEMBER",
    "zcard ZSET",
    "zcount|zremrangebyscore ZSET SCORE_BOUND SCORE_BOUND",
    "zincrby ZSET SCORE MEMBER",
    "zlexcount|zremrangebylex ZSET MEMBER_BOUND MEMBER_BOUND",
    "zmpop 1,ZSET|2,ZSET,ZSET min|max count,INDEX?",
    "zmscore|zrem ZSET MEMBER+",
    "zpopmin|zpopmax ZSET INDEX?",
    "zrandmember ZSET INDEX|INDEX,withscores?",
    "zrange|zrevrange|zrangestore,ZSET ZSET INDEX INDEX rev? withscores?",
    "zrange|zrangestore,ZSET ZSET SCORE_BOUND SCORE_BOUND byscore rev? limit,INDEX,INDEX? withscores?",
    "zrange|zrangestore,ZSET ZSET MEMBER_BOUND MEMBER_BOUND bylex rev? limit,INDEX,INDEX?",
    "zrangebylex|zrevrangebylex ZSET MEMBER_BOUND MEMBER_BOUND limit,INDEX,INDEX?",
    "zrangebyscore|zrevrangebyscore ZSET SCORE_BOUND SCORE_BOUND withscores? limit,INDEX,INDEX?",
    "zrank|zrevrank|zscore ZSET MEMBER",
    "zremrangebyrank ZSET INDEX INDEX",
    "zscan ZSET 0 match,PATTERN? count,1000?",
];

/// Commands that work in a transaction, but not in a script.
pub(super) const OUTSIDE_SCRIPTS: &[&str] = &[
    "select 0|0|1|DATABASE",
    "move KEY DATABASE",
    "copy KEY,KEY|STRING,STRING db DATABASE replace?",
    "eval|eval_ro SCRIPT 1 KEY VALUE",
    "eval,RETURN_1|evalsha,RETURN_1_SHA|evalsha_ro,RETURN_1_SHA 0",
    "ping|echo|unwatch|unknown VALUE?",
];

/// Commands for which Quorate's transactions have no place.
pub(super) const OUTSIDE_TRANSACTIONS: &[&str] = &["keys,PATTERN|dbsize|randomkey|exec|discard"];

/// Scripts that call the command in their keys, which thereby declare all of its keys.
pub(super) const CALLERS: &[&str] = &[
    "return redis.call(unpack(KEYS))",
    "return redis.pcall(unpack(KEYS))",
    "redis.setresp(3) return redis.pcall(unpack(KEYS))",
];

/// The databases that commands can reach.
pub(super) const DATABASES: std::ops::Range<u8> = 0..16;

const MIN: &[u8] = b"-9223372036854775808";
const MAX: &[u8] = b"9223372036854775807";

/// Returns the arguments that a word in upper case stands for. `KEY` and `TIME` have no pool.
#[rustfmt::skip]
pub(super) fn pool(word: &str) -> Option<&'static [&'static [u8]]> {
    Some(match word {
        "STRING" => &[b"s", b"", b"s\xff\0%2F"],
        "HASH" => &[b"h", b"h/\xc3\xa9 \r\n"],
        "SET" => &[b"e", b"e%", b"e%25"],
        "LIST" => &[b"l", b"../l"],
        "ZSET" => &[b"z", b"z\x80"],
        "DATABASE" => &[b"0", b"1", b"1", b"15", b"16"],
        "VALUE" => &[b"", b"a", b"7", b"-1.5", b"hello world", b"a yellow word", b"\0\xff\r\n\x80", b"\xff\xff"],
        "MEMBER" => &[b"", b"a", b"ab", b"b", b"1", b"2", b"10", b"-3", b"\xff\0"],
        "INDEX" => &[b"0", b"0", b"1", b"1", b"2", b"3", b"5", b"20", b"-1", b"-1", b"-2", b"-4", b"-20"],
        "INTEGER" => &[b"0", b"1", b"-1", b"5", b"127", b"-300", b"4611686018427387904", MIN, MAX],
        "FLOAT" => &[b"0", b"1", b"0.1", b"-2.5", b"1e3", b"1e-10", b"123456.789", b"1e25", b"0x1p-3", b"inf"],
        "SCORE" => &[b"0", b"-0", b"1", b"1", b"2", b"0.1", b"-2.5", b"1e17", b"3e-7", b"1.7e308", b"+inf", b"-inf"],
        "SCORE_BOUND" => &[b"-inf", b"-inf", b"+inf", b"inf", b"(inf", b"0", b"(0", b"1", b"(1", b"2", b"(-2.5", b"("],
        "MEMBER_BOUND" => &[b"-", b"-", b"+", b"+", b"[", b"(", b"[1", b"(10", b"[a", b"(a", b"[b", b"(\xff\0"],
        "PATTERN" => &[b"*", b"", b"a*", b"?", b"*[0-9]", b"[^a-e]*", b"e\\%*", b"*\xff*", b"[", b"**"],
        "EXPIRY" => &[b"ex", b"px", b"exat", b"pxat"],
        "OFFSET" => &[b"0", b"1", b"7", b"8", b"13", b"100"],
        "RETURN_1" => &[b"return 1"],
        "RETURN_1_SHA" => &[b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db"],
        "SCRIPT" => &[
            b"return {KEYS[1], ARGV[1], 1.9, true, false, {ok = 'fine'}, nil, 2}",
            b"return {redis.call('type', KEYS[1]), tonumber(ARGV[1])}",
            b"redis.call('set', KEYS[1], ARGV[1]) return redis.call('incr', KEYS[1])",
            b"if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end",
            b"return redis.error_reply('MINE failed')",
        ],
        "MALFORMED" => &[
            b"", b"0", b"1", b"-1", b"-0", b"+1", b"01", b" 1", b"1 ", b"1.0", b"1e400", b"1e-400", b"0x10", b"nan", b"-inf",
            b"x", b"nx", b"count", b"limit", b"withscores", b"2147483648", b"4294967296", b"9223372036854775808",
            b"18446744073709551616", b"-9223372036854775807", MIN, MAX,
        ],
        _ => return None,
    })
}
