//! The isolation of scripts, and their limits.

use super::{check, command, eval, run};
use crate::Protocol::Resp2;

#[test]
fn the_host_is_out_of_reach() {
    for name in ["os", "io", "debug", "package", "require", "module", "print", "dofile", "loadfile", "newproxy"] {
        let scripts = [format!("return {name}"), format!("return getfenv(0).{name}")];
        check(Resp2, &scripts.each_ref().map(|script| (script.as_str(), "-ERR …nonexistent global variable")));
    }
    let cases = [
        ("return {string.dump == nil, ('').dump == nil}", "*2 :1 :1"),
        ("\x1bLuaQ", "-ERR Error compiling script…binary"),
        ("return select(2, loadstring('\\27LuaQ'))", "$…binary"),
        ("local code = {'LuaQ', '\\27'} return select(2, load(function() return table.remove(code) end))", "$…binary"),
        ("return loadstring('return ARGV[1]')()", "$1 x"),
        ("return select(2, loadstring((' '):rep(65537)))", "-ERR …too large"),
    ];
    check(Resp2, &cases);
}

#[test]
fn shared_tables_are_read_only() {
    let scripts = [
        "x = 1",
        "redis = 1",
        "function f() end",
        "redis.call = 1",
        "string.x = 1",
        "cjson.encode = 1",
        "rawset(_G, 'x', 1)",
        "rawset(math, 'x', 1)",
        "table.insert(bit, 1)",
        "table.insert(coroutine, 1, 1)",
        "setmetatable(_G, nil)",
        "getmetatable(_G).__index = {}",
        "getmetatable('').__index = {}",
        "getmetatable('').__index.x = 1",
        "getfenv(pcall).x = 1",
        "getfenv(type).x = 1",
        "rawget(_G, 'table').x = 1",
        "loadstring('x = 1')()",
    ];
    check(Resp2, &scripts.map(|script| (script, "-ERR …Attempt to modify a readonly table")));
}

#[test]
fn a_script_leaves_nothing_for_the_next() {
    // Each script returns 1 unless it sees what its first run has done.
    let scripts = [
        "local seen = KEYS.x or ARGV.x KEYS.x, ARGV.x = 2, 2 return seen or 1",
        "local seen = rawget(getfenv(1), 'x') setfenv(1, {x = 2}) return seen or 1",
        "local seen = rawget(getfenv(0), 'x') setfenv(0, {x = 2}) return seen or 1",
        "local seen = rawget(getfenv(pcall), 'x') setfenv(pcall, {x = 2}) return seen or 1",
        "local seen = redis.call('get', 'a') == nil redis.setresp(3) return seen and 2 or 1",
        "local r = math.random() math.randomseed(7) local s = math.random() math.randomseed(7) return r == s and 2 or 1",
        "return collectgarbage('setpause', 400) / 200",
    ];
    for script in scripts {
        assert_eq!(run(Resp2, vec![eval(script), eval(script)]).0, ":1 :1", "{script}");
    }
}

#[test]
fn more_scripts_run_than_stay_compiled() {
    let numbers = || (0..300).chain(0..3);
    let (responses, _) = run(Resp2, numbers().map(|number| eval(&format!("return {number}"))).collect());
    assert_eq!(responses, numbers().map(|number| format!(":{number}")).collect::<Vec<_>>().join(" "));
}

/// Checks that each script is aborted, that its writes are discarded, and that the thread runs the next one.
fn check_aborted(reason: &str, scripts: &[&str]) {
    for script in scripts {
        let steps = vec![
            command(&["SET", "b", "before"]),
            eval(&format!("redis.call('mset', 'a', 1, 'b', 1) {script}")),
            eval("return redis.call('get', 'b')"),
        ];
        let (responses, has_written) = run(Resp2, steps);
        let is_aborted = responses.starts_with(&format!("+OK -ERR the script exceeded {reason}"));
        assert!(is_aborted && responses.ends_with("discarded $6 before") && !has_written, "{script}: {responses:.300}");
    }
}

#[test]
fn a_script_cannot_outlast_its_time() {
    let scripts = [
        "while true do end",
        "while true do redis.pcall('get', 'a') end",
        "while true do pcall(function() while true do end end) end",
        "xpcall(function() while true do end end, function() while true do end end)",
        "xpcall(error, function() while true do end end)",
        "coroutine.resume(coroutine.create(function() while true do end end))",
        "local function f(n) if n > 0 then coroutine.wrap(f)(n - 1) coroutine.wrap(f)(n - 1) end end f(50)",
        "string.find(('a'):rep(50), ('a*'):rep(50) .. 'b')",
        "string.match(('a'):rep(50), ('a?'):rep(50) .. 'b')",
        "for _ in ('a'):rep(50):gmatch(('a-'):rep(50) .. 'b') do end",
        "string.gsub(('('):rep(1e6), '%b()', '')",
        "string.find(('a'):rep(2e6), ('a'):rep(1e6) .. 'b', 1, true)",
        "table.insert({}, -2^31 + 1, 1)",
        "local s, t = ('a'):rep(2e6), {} for i = 1, 2e4 do t[i] = s end table.sort(t)",
        "local s = ('a'):rep(2e6) while true do s:upper():len() collectgarbage() end",
        "load(function() while true do end end)",
    ];
    check_aborted("100 ms", &scripts);
}

#[test]
fn a_script_cannot_exceed_its_memory() {
    let grow = "local function grow() local s = 'x' while true do s = s .. s end end";
    let catchers = ["grow()", "pcall(grow)", "xpcall(grow, type)", "coroutine.resume(coroutine.create(grow))"];
    check_aborted("16 MiB", &catchers.map(|catcher| format!("{grow} {catcher}")).each_ref().map(String::as_str));
    let large = "local s, t = ('x'):rep(1e6), {} for i = 1, 100 do t[i] = s end";
    let users = [
        "return t",
        "redis.pcall('echo', unpack(t))",
        "pcall(table.concat, t)",
        "pcall(string.rep, s, 2^40)",
        "pcall(string.gsub, s:sub(1, 100), '.', {x = s})",
        "redis.call('set', 'a', s) for i = 1, 100 do t[i] = 'a' end redis.pcall('mget', unpack(t))",
    ];
    check_aborted("16 MiB", &users.map(|user| format!("{large} {user}")).each_ref().map(String::as_str));
    // Which limit these reach first depends on the machine.
    let doubled = "local t = {} for i = 1, 60 do t = {t, t} end";
    let users = ["return t", "pcall(cjson.encode, t)", "pcall(string.gsub, ('x'):rep(1e5), '.+', ('%0'):rep(1e5))"];
    check_aborted("1", &users.map(|user| format!("{doubled} {user}")).each_ref().map(String::as_str));
}

#[test]
fn writes_beyond_a_log_entry_are_discarded() {
    let script = "local s = ('x'):rep(1e6) for i = 1, 5 do redis.pcall('set', KEYS[i], s) end return 1";
    let (response, has_written) = run(Resp2, vec![command(&["EVAL", script, "5", "a", "b", "c", "d", "e"])]);
    assert!(response.starts_with("-ERR the command would write more than") && !has_written, "{response}");
}

#[test]
fn the_scripts_of_a_transaction_share_a_limit() {
    let steps = vec![eval("redis.call('set', 'a', 1) for i = 1, 20000 do end"); 100_000];
    let (response, has_written) = run(Resp2, vec![crate::Step::Exec { steps, is_watching: false }]);
    assert!(
        response.starts_with("-EXECABORT") && response.ends_with("for all its scripts") && !has_written,
        "{response:.300}"
    );
}

#[test]
fn extreme_arguments_and_recursion_are_errors() {
    let cases = [
        ("return string.rep('', 2^31 - 1)", "$0"),
        ("return unpack({}, -2^31 + 1, 2^31 - 1)", "-ERR …too many results to unpack"),
        ("return unpack({}, -2^31, 2^31 - 1)", "-ERR …index out of range"),
        ("return unpack({}, 1, 1e6)", "-ERR …too many results to unpack"),
        ("return string.byte(('x'):rep(1e5), 1, -1)", "-ERR …string slice too long"),
        ("return string.format('%999d', 1)", "-ERR …invalid format"),
        ("return bit.tohex(255, -2^31)", "$8 000000FF"),
        ("return ('a'):rep(2000):find(('a?'):rep(2000))", "-ERR …pattern too complex"),
        ("local function f() table.foreach({1}, f) end f()", "-ERR …stack overflow"),
        ("return setmetatable({}, {__index = function(t, k) return t[k] + 1 end}).x", "-ERR …stack overflow"),
        ("return select(2, loadstring('return ' .. ('('):rep(1e4)))", "$…too many syntax levels"),
        ("local t = {} t[1] = t return cjson.encode(t)", "-ERR …excessive nesting (1001)"),
        ("return cjson.decode(('['):rep(1e5))", "-ERR …too many nested data structures (1001)"),
        ("local t = {} for i = 1, 7990 do t[i] = 'x' end return redis.call(unpack(t))", "-ERR …"),
    ];
    check(Resp2, &cases);
}
