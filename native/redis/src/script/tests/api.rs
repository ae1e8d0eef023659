//! `EVAL`, the table `redis`, and the conversions between Lua and RESP.

use quorate_core::transaction::Program;

use super::{batch, check, command, eval, run};
use crate::Protocol::{Resp2, Resp3};
use crate::limits::SCRIPT_BYTES_MAX;
use crate::{Cost, Step, script};

#[test]
fn results_are_converted_for_each_protocol() {
    let cases = [
        ("return", "$-1", "_"),
        ("return {KEYS[2], ARGV[1], #KEYS}", "*3 $1 b $1 x :2", "*3 $1 b $1 x :2"),
        ("return {-3.9, 2^63, 0/0}", "*3 :-3 :-9223372036854775808 :-9223372036854775808", "*3 :-3 …"),
        ("return {true, false, type, nil, 5}", "*3 :1 $-1 $-1", "*3 :1 _ _"),
        ("redis.setresp(3) return {true, false}", "*2 :1 :0", "*2 #t #f"),
        ("return {{ok = 'a\\nb'}, {err = 'MY c\\r\\nd\\r\\n'}}", "*2 +a b -MY c  d", "*2 +a b -MY c  d"),
        ("return {double = 0.5}", "$3 0.5", ",0.5"),
        ("return {big_number = '1\\n2'}", "$3 1 2", "(1 2"),
        ("return {verbatim_string = {format = 'md', string = 'hi'}}", "$2 hi", "=6 md :hi"),
        ("return {map = {k = {}}}", "*2 $1 k *0", "%1 $1 k *0"),
        ("return {set = {k = 1}}", "*1 $1 k", "~1 $1 k"),
        ("return setmetatable({}, {__index = error})", "*0", "*0"),
        ("local t = {} t[1] = t return t", "*1 *1 …-ERR reached lua stack limit", "*1 …"),
    ];
    check(Resp2, &cases.map(|(script, expected, _)| (script, expected)));
    check(Resp3, &cases.map(|(script, _, expected)| (script, expected)));
}

#[test]
fn commands_take_and_return_lua_values() {
    let cases = [
        ("return redis.call('set', 'a', 1).ok", "$2 OK"),
        ("return type(redis.call('get', 'a'))", "$7 boolean"),
        ("redis.setresp(3) return type(redis.call('get', 'a'))", "$3 nil"),
        ("return redis.call('incrby', 'a', 2^53) - 2^53", ":0"),
        ("return redis.call('echo', 0.1)", "$19 0.10000000000000001"),
        ("return redis.call('echo', 1e17)", "$5 1e+17"),
        ("redis.call('hset', 'a', 'f', 'v') return redis.call('hgetall', 'a')", "*2 $1 f $1 v"),
        ("redis.call('hset', 'a', 'f', 'v') redis.setresp(3) return redis.call('hgetall', 'a').map.f", "$1 v"),
        ("redis.call('sadd', 'a', 'm') redis.setresp(3) return redis.call('smembers', 'a').set.m", "#t"),
        ("redis.call('zadd', 'a', 1.5, 'm') return redis.call('zscore', 'a', 'm')", "$3 1.5"),
        ("redis.call('zadd', 'a', 'inf', 'm') redis.setresp(3) return redis.call('zscore', 'a', 'm')", ",inf"),
        ("return {redis.call('TIME')[2] - redis.call('TIME')[2], redis.call('ping')}", "*2 :0 +PONG"),
        ("return redis.call('select', 0)", "+OK"),
        ("return redis.sha1hex('')", "$40 da39a3ee5e6b4b0d3255bfef95601890afd80709"),
        ("redis.log(redis.LOG_NOTICE, 'hi') redis.set_repl(redis.REPL_ALL) return redis.replicate_commands()", ":1"),
        ("return {redis.error_reply('word'), redis.error_reply('-MY own')}", "*2 -ERR word -MY own"),
        ("return redis.status_reply('fine')", "+fine"),
    ];
    check(Resp3, &cases);
}

#[test]
fn errors_have_the_texts_of_redis() {
    let at_line_2 = "\nreturn redis.call('nothing')";
    let digest = script::digest(at_line_2.as_bytes());
    let expected = format!("-ERR Unknown Redis command called from script script: {digest}, on @user_script:2.");
    let cases = [
        (at_line_2, expected.as_str()),
        ("return (", "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'"),
        ("error('oops')", "-ERR user_script:1: oops script: …"),
        ("error({err = 'MY oops'})", "-MY oops script: …"),
        ("error({})", "-ERR unknown error script: …"),
        ("error()", "-ERR nil script: …"),
        ("redis.call('sadd', 'a', 1) redis.call('get', 'a')", "-WRONGTYPE Operation against …"),
        ("return redis.pcall('get')", "-ERR Wrong number of args calling Redis command from script"),
        ("return redis.pcall('get', {})", "-ERR Lua redis lib command arguments must be strings or integers"),
        ("return redis.pcall()", "-ERR Please specify at least one argument for this redis lib call"),
        ("return redis.pcall('eval', 'return 1', 0)", "-ERR This Redis command is not allowed from script"),
        ("return redis.pcall('select', 16)", "-ERR DB index is out of range"),
        ("return {pcall(redis.call, 'time', 1)}", "*2 $-1 $58 ERR Wrong number …"),
        ("return {xpcall(function() redis.setresp(4) end, function(e) return e end)}", "*2 $-1 -ERR RESP version …"),
        ("return {coroutine.resume(coroutine.create(function() redis.call() end))}", "*2 $-1 -ERR Please …"),
        ("return unknown", "-ERR user_script:1: Script attempted to access nonexistent global variable 'unknown'…"),
        ("return cmsgpack.pack(1)", "-ERR the libraries cmsgpack and struct are not available…"),
        ("string.find()", "-ERR user_script:1: bad argument #1 to 'find' (string expected, got no value)…"),
        ("#!lua flags=allow-oom,no-cluster\nerror('x')", "-ERR user_script:2: x…"),
        ("#!lua flags=no-writes\nreturn redis.pcall('del', 'a')", "-ERR Write commands are not allowed…"),
        ("#!lua flags=fast\n", "-ERR Unexpected flag in script shebang: fast"),
        ("#!lua name=x\n", "-ERR Unknown lua shebang option: name=x"),
        ("#!js\n", "-ERR Unexpected engine in script shebang: #!js"),
        ("#!lua", "-ERR Invalid script shebang"),
    ];
    check(Resp2, &cases);
}

#[test]
fn a_script_writes_only_what_it_may() {
    let set = "redis.call('set', 'a', 1)";
    let cases: [(&[&str], &str, bool); 9] = [
        (&["EVAL", set, "1", "a"], "$-1", true),
        (&["EVAL", "redis.call('set', 'a', 1) error('late')", "1", "a"], "-ERR user_script:1: late", true),
        (&["EVAL", set, "0", "a"], "-ERR Script attempted to access the key 'redis/0/a', which is not in KEYS", false),
        (&["EVAL", "redis.call('mset', 'a', 1, 'b', 2)", "1", "a"], "-ERR Script attempted to access", false),
        (&["EVAL_RO", set, "1", "a"], "-ERR Write commands are not allowed from read-only scripts.", false),
        (&["EVAL_RO", "return redis.call('exists', 'a')", "1", "a"], ":0", false),
        (&["EVAL", set, "2", "a"], "-ERR Number of keys can't be greater than number of args", false),
        (&["EVAL", set, "-1", "a"], "-ERR Number of keys can't be negative", false),
        (&["EVAL", set, "one", "a"], "-ERR value is not an integer", false),
    ];
    for (args, expected, writes) in cases {
        let (response, has_written) = run(Resp2, vec![command(args)]);
        assert!(response.starts_with(expected) && has_written == writes, "{args:?}: {response}, {has_written}");
    }
}

#[test]
fn a_check_finds_what_does_not_compile() {
    let largest = " ".repeat(SCRIPT_BYTES_MAX);
    assert_eq!(script::check(largest.as_bytes()), Ok(()));
    assert!(script::check((largest + " ").as_bytes()).is_err_and(|error| error.0.contains("too large")));
    assert_eq!(script::check(b"error('not run')"), Ok(()));
    assert!(script::check(b"if").is_err_and(|error| error.0.starts_with("ERR Error compiling script")));
}

#[test]
fn the_leader_reads_the_cost_of_a_batch_from_its_code() {
    let incr = || command(&["INCR", "a"]);
    let cases = [
        (vec![], Cost::Quick),
        (vec![incr(); 16], Cost::Quick),
        (vec![incr(); 17], Cost::Plain),
        (vec![command(&["del"; 129])], Cost::Plain),
        (vec![command(&["set", "a", &"v".repeat(1 << 16)])], Cost::Plain),
        (vec![command(&["LCS", "a", "b"]), incr()], Cost::Plain),
        (vec![command(&["LCS", "a", "b"]), command(&["eval_ro", "", "0"])], Cost::Script),
        (vec![incr(), Step::Exec { steps: vec![eval("")], is_watching: false }], Cost::Script),
    ];
    for (index, (steps, expected)) in cases.into_iter().enumerate() {
        let program = Program { code: batch(Resp2, steps).encode(), ..Program::default() };
        assert_eq!(Cost::of_program(&program), expected, "case {index}");
        assert!(matches!(crate::evaluate_or_replace(&program, &Default::default(), []), Some(Ok(_))));
    }
}

#[test]
fn time_is_the_unix_time_in_seconds_and_microseconds() {
    let now_us = || std::time::UNIX_EPOCH.elapsed().unwrap().as_micros();
    let before = now_us();
    let (response, _) = run(Resp2, vec![eval("local time = redis.call('time') return time[1] * 1e6 + time[2]")]);
    assert!((before..=now_us()).contains(&response[1..].parse().unwrap()), "{response}");
}
