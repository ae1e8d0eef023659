//! The libraries that are written or wrapped here. Lua's own functions are the oracle where there is one.

use mlua::Lua;
use proptest::prelude::*;

use super::{check, command, run};
use crate::Protocol::Resp2;

/// Defines `try`, which records the results or the error of a call in `log`.
const RECORDER: &str = "local log = {}
    local function note(...) for i = 1, select('#', ...) do log[#log + 1] = tostring((select(i, ...))) end end
    local function try(...) note(';', pcall(...)) end ";

/// Checks that a script records the same in the sandbox as in plain Lua.
fn compare(script: &str, arguments: &[&str]) {
    let script = format!("{RECORDER} {script} return table.concat(log, ',')");
    let lua = Lua::new();
    lua.globals().set("ARGV", arguments).unwrap();
    let expected: mlua::LuaString = lua.load(&script).set_name("@user_script").call(()).unwrap();
    let expected = format!("${} {}", expected.as_bytes().len(), expected.to_string_lossy());
    let (response, _) = run(Resp2, vec![command(&[&["EVAL", &script, "0"], arguments].concat())]);
    assert_eq!(response, expected.trim_end(), "{arguments:?}");
}

fn joined(pieces: &'static [&'static str], count_max: usize) -> impl Strategy<Value = String> {
    prop::collection::vec(prop::sample::select(pieces), 0..=count_max).prop_map(|pieces| pieces.concat())
}

const TEXT: &[&str] = &["a", "a", "a", "b", "b", "A", "1", " ", "(", ")", "]", "-", "^", "%", "\0", "\x0b", "é"];
const PATTERN: &[&str] = &[
    "a", "a", "b", ".", ".", "*", "+", "-", "?", "^", "$", "(", ")", "()", "(.)", "(a*)", "(.-)", "[", "]", "[^", "%",
    "[ab]", "[^a]", "[%d-]", "[a-%%]", "[]-a]", "%a", "%S", "%p", "%z", "%w", "%b()", "%b", "%f[%a]", "%f", "%1", "\0",
];

proptest! {
    #[test]
    fn patterns_match_as_in_lua(
        text in joined(TEXT, 8),
        patterns in prop::collection::vec(joined(PATTERN, 5), 6),
        template in joined(&["x", "%0", "%1", "%2", "%%", "%"], 3),
        number in -4..10_i32,
    ) {
        let script = "local s, template, n = unpack(ARGV)
            for i = 4, #ARGV do
                local p = ARGV[i]
                try(string.find, s, p) try(string.find, s, p, n) try(string.find, s, p, n, true)
                try(string.match, s, p) try(string.match, s, p, n)
                try(function() for a, b in s:gmatch(p) do note(a, b) end end)
                try(string.gsub, s, p, template) try(string.gsub, s, p, '%0.', n)
                try(string.gsub, s, p, function(...) note(...) return #log % 3 > 0 and #log end, n)
            end";
        let number = number.to_string();
        let arguments: Vec<&str> = [&text, &template, &number].into_iter().chain(&patterns).map(String::as_str).collect();
        compare(script, &arguments);
    }
}

#[test]
fn every_class_has_the_bytes_that_it_has_in_lua() {
    let script = "local all = {} for byte = 0, 255 do all[#all + 1] = string.char(byte) end
        for at in table.concat(all):gmatch('()%' .. ARGV[1]) do note(at) end";
    ["a", "c", "d", "l", "p", "s", "u", "w", "x", "z", "W", "."].iter().for_each(|class| compare(script, &[class]));
}

#[test]
fn wrapped_functions_behave_as_in_lua() {
    let scripts = [
        "for _, at in ipairs({-1, 0, 1, 2.7, '3', 4, 6}) do
            local t = {1, 2, 3} try(table.insert, t, at, 9) note(unpack(t, -1, 6))
            t = setmetatable({1, 2, 3}, {__newindex = error}) try(table.insert, t, at, 9) note(unpack(t, -1, 6))
            t = {1, 2, 3} try(table.remove, t, at) note(unpack(t, -1, 6)) try(unpack, t, at)
        end",
        "local t = {} try(table.remove, t) table.insert(t, 5) table.insert(t, nil) try(table.remove, t) note(#t)",
        "local t = {3, 1, 2} table.sort(t) note(unpack(t)) table.sort(t, function(a, b) return a > b end) note(unpack(t))",
        "try(string.gsub, 'a b c', '%a', {a = 1, b = false}) try(string.gsub, 123, 2, 4) try(string.rep, 1, '2')",
        "try(string.rep, 'x', -1) try(function() return 1, nil, 3, nil end) try(error) try(error, false)",
        "note(xpcall(function() error('x') end, function(e) return e .. '!' end)) note(xpcall(gcinfo, error) == true)",
        "local f = coroutine.wrap(function(...) note(coroutine.yield(...)) return 4 end) try(f, 1, 2) try(f, 3) try(f)",
        "local f = function() return x end note(setfenv(f, {x = 1})()) try(function() setfenv(1, {x = 2}) return x end)",
        "note(loadstring('x x')) note(loadstring('return ...', 'name')(1)) try(loadstring('error(\"e\")', '=name'))",
    ];
    scripts.iter().for_each(|script| compare(script, &[]));
}

#[test]
fn json_is_that_of_lua_cjson() {
    let cases = [
        ("return cjson.encode({1, 'a/\\n\\1', true, cjson.null, {}})", r#"$30 [1,"a\/\n\u0001",true,null,{}]"#),
        ("return cjson.encode({[3] = 1/3})", "$28 [null,null,0.33333333333333]"),
        ("return cjson.encode({[0] = {k = 1e15}})", r#"$17 {"0":{"k":1e+15}}"#),
        ("return cjson.decode(cjson.encode('\\255\\0\"')) == '\\255\\0\"'", ":1"),
        (r#"return cjson.decode(' {"k": [1e2, -0.5, "\\u00e9\\ud83d\\ude00", false]} ').k"#, "*4 :100 :0 $6 é😀 $-1"),
        ("return cjson.decode('[null]')[1] == cjson.null", ":1"),
        ("cjson.encode({[11] = 1})", "-ERR user_script:1: Cannot serialise table: excessively sparse array…"),
        ("cjson.encode({[true] = 1})", "-ERR …Cannot serialise boolean: table key must be a number or string"),
        ("cjson.encode(1/0)", "-ERR …Cannot serialise number: must not be NaN or Inf"),
        ("cjson.encode(type)", "-ERR …Cannot serialise function: type not supported"),
        ("cjson.decode('')", "-ERR …Expected value but found T_END at character 1"),
        ("cjson.decode('[1,]')", "-ERR …Expected value but found T_ARR_END at character 4"),
        ("cjson.decode('{1:2}')", "-ERR …Expected object key string but found T_NUMBER at character 2"),
        ("cjson.decode('1 x')", "-ERR …Expected the end but found invalid token at character 3"),
        (r#"cjson.decode('"\\ud83d"')"#, "-ERR …invalid unicode escape code at character 2"),
        (r#"cjson.decode('"a\\')"#, "-ERR …invalid escape code at character 3"),
    ];
    check(Resp2, &cases);
}

#[test]
fn bits_and_random_numbers_are_those_of_redis() {
    let cases = [
        ("return {bit.tobit(2^32 + 5), bit.tobit(2^31), bit.tobit('1.5'), bit.bnot(0)}", "*4 :5 :-2147483648 :2 :-1"),
        ("return {bit.band(7, 6, 12), bit.bor(1, 2, 8), bit.bxor(5, 1), bit.bswap(1)}", "*4 :4 :11 :4 :16777216"),
        ("return {bit.lshift(1, 33), bit.rshift(-1, 28), bit.arshift(-16, 2)}", "*3 :2 :15 :-4"),
        ("return {bit.rol(2^31, 1), bit.ror(4, -1)}", "*2 :1 :8"),
        ("return {bit.tohex(-2), bit.tohex(0xabc, -2)}", "*2 $8 fffffffe $2 BC"),
        ("math.randomseed(1) return {math.random() * 1e6, math.random(1000), math.random(-5, 5)}", "*3 :41630 :455 :4"),
        ("math.random(0)", "-ERR …bad argument #1 to 'random' (interval is empty)"),
    ];
    check(Resp2, &cases);
}
