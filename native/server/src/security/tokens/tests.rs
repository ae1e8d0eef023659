//! Tests of the tokens file.

use std::fs;

use super::*;

fn file(text: &str) -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("tokens");
    fs::write(&path, text).expect("writes");
    (directory, path)
}

fn watch(path: PathBuf) -> Result<Arc<Tokens>, TokensError> {
    Tokens::watch(path, None, Revocations::default())
}

fn role(tokens: &Tokens, token: &str) -> Option<Role> {
    tokens.find(token).ok().map(|token| token.grant.role)
}

/// Returns the token of a line that is the seventh of its file.
fn parse(line: &str) -> Token {
    let (_directory, path) = file(&format!("{}{line}", "\n".repeat(6)));
    file::read(&path).expect("readable").0.tokens.pop().expect("a token")
}

#[tokio::test]
async fn a_token_has_the_role_of_its_line() {
    let (_directory, path) =
        file("# people\nadmin aaaaaaaaaaaaaaaa\n\n  write\tbbbbbbbbbbbbbbbb  \nread cccccccccccccccc\n");
    let tokens = watch(path).expect("good");
    for (token, expected) in [
        ("aaaaaaaaaaaaaaaa", Some(Role::Admin)),
        ("bbbbbbbbbbbbbbbb", Some(Role::Write)),
        ("cccccccccccccccc", Some(Role::Read)),
        ("aaaaaaaaaaaaaaab", None),
        ("aaaaaaaaaaaaaaa", None),
        ("", None),
    ] {
        assert_eq!(role(&tokens, token), expected, "{token}");
    }
    assert!(!format!("{tokens:?}").contains("aaaa"), "no token can be printed");
}

#[test]
fn a_token_is_limited_to_the_prefixes_of_its_line() {
    let line = |text: &str| parse(text).grant;
    let grant = line("write shop-token-0123456 prefix=shop: prefix=caf%C3%A9%20 prefix=a%25");
    assert_eq!(grant.role, Role::Write);
    let prefixes = grant.prefixes.expect("limited");
    for (key, allowed) in
        [("shop:1", true), ("shop:", true), ("shop", false), ("café x", true), ("a%1", true), ("a", false), ("", false)]
    {
        assert_eq!(prefixes.allow(key), allowed, "{key}");
    }
    assert_eq!(line("write shop-token-0123456").prefixes, None);
}

#[test]
fn a_token_is_named_by_its_name_or_its_line() {
    for (line, name) in [
        ("admin admin-token-0123456 name=ops", "ops"),
        ("write shop-token-0123456 prefix=a name=Zo%C3%AB%20B prefix=b", "Zoë B"),
        ("read some-token-0123456", "token on line 7"),
    ] {
        assert_eq!(&*parse(line).name, name);
    }
}

#[tokio::test]
async fn a_token_is_revoked_by_its_removal_or_a_change_of_its_rights() {
    use futures_util::FutureExt as _;
    for (changed, is_revoked) in [
        ("read bbbbbbbbbbbbbbbb\nwrite aaaaaaaaaaaaaaaa name=renamed", false),
        ("read bbbbbbbbbbbbbbbb", true),
        ("read aaaaaaaaaaaaaaaa", true),
        ("write aaaaaaaaaaaaaaaa prefix=a", true),
    ] {
        let (_directory, path) = file("write aaaaaaaaaaaaaaaa");
        let tokens = watch(path.clone()).expect("good");
        let revoked = tokens.until_revoked(tokens.find("aaaaaaaaaaaaaaaa").expect("known"));
        fs::write(&path, changed).expect("writes");
        tokens.reload().expect("good");
        assert_eq!(revoked.now_or_never().is_some(), is_revoked, "{changed}");
    }
}

#[tokio::test]
async fn errors_name_the_file_and_line_but_no_token() {
    for (text, parts) in [
        ("", vec!["1 to 1000", "not 0"]),
        ("read cccccccccccccccc\nroot secretsecretsecret", vec!["line 2", "read, write or admin"]),
        ("read secretshort", vec!["line 1", "16 to 512"]),
        ("read secret secretsecretsecret", vec!["line 1"]),
        ("read s\u{e9}cretsecretsecret", vec!["line 1", "ASCII"]),
        ("read secretsecretsecret secret:", vec!["line 1", "prefix=PREFIX"]),
        ("read secretsecretsecret # remark", vec!["line 1", "a line of its own"]),
        ("read secretsecretsecret prefix=", vec!["line 1", "leave prefix= out"]),
        ("read secretsecretsecret prefix=50%", vec!["line 1", "%25 for a percent sign"]),
        ("read secretsecretsecret name=", vec!["line 1", "1 to 128 bytes"]),
        ("read secretsecretsecret name=a name=b", vec!["line 1", "one name="]),
        ("read secretsecretsecret name=secretsecretsecret", vec!["line 1", "must not contain the token"]),
        ("read secretsecretsecret\nread jwt", vec!["line 2", "CLAIM=VALUE"]),
        ("read secretsecretsecret\nread jwt prefix=a", vec!["line 2", "CLAIM=VALUE"]),
        ("read secretsecretsecret\nread jwt sub=a roles=b", vec!["line 2", "prefix=PREFIX"]),
        ("read secretsecretsecret\nread jwt sub=a", vec!["--jwt-keys-file"]),
        ("admin secretsecretsecret prefix=a", vec!["line 1", "make it read or write"]),
        ("read secretsecretsecret prefix=a\nwrite secretsecretsecret", vec!["line 2", "in one line"]),
    ] {
        let (_directory, path) = file(text);
        let message = watch(path).expect_err("refused").to_string();
        assert!(parts.iter().all(|part| message.contains(part)) && message.contains("tokens"), "{message}");
        assert!(!message.contains("secret"), "{message}");
    }
    let missing = watch("/nowhere/tokens".into()).expect_err("refused").to_string();
    assert!(missing.contains("/nowhere/tokens"), "{missing}");
}

#[tokio::test]
async fn after_a_reload_exactly_the_valid_lines_count_and_no_damage_yields_a_join_key() {
    const KEPT: &str = "cccccccccccccccc";
    const ADMIN: &str = "aaaaaaaaaaaaaaaa";
    for (changed, is_kept) in [
        (&b"read cccccccccccccccc\nadmin dddddddddddddddd # a remark"[..], true),
        (b"admin\nread cccccccccccccccc", true),
        (b"# caf\xe9\nread cccccccccccccccc", true),
        (b"read cccccccccccccccc\nadmin aaaaaaaaaaaaaaaa\nread aaaaaaaaaaaaaaaa prefix=a", true),
        (b"read cccccccccccccccc prefx=a", false),
        (b"# admin aaaaaaaaaaaaaaaa", false),
        (b"", false),
    ] {
        let case = String::from_utf8_lossy(changed);
        let (_directory, path) = file(&format!("read {KEPT}\nadmin {ADMIN}"));
        let tokens = watch(path.clone()).expect("good");
        assert_eq!(tokens.reload(), Ok(None));
        fs::write(&path, changed).expect("writes");
        tokens.reload().expect_err("it is reported");
        assert_eq!((role(&tokens, KEPT).is_some(), role(&tokens, ADMIN)), (is_kept, None), "{case}");
        assert!(tokens.join_keys().is_empty(), "{case}");
    }
}

#[tokio::test]
async fn any_other_read_error_changes_nothing() {
    let (_directory, path) = file("read cccccccccccccccc");
    let tokens = watch(path.clone()).expect("good");
    fs::remove_file(&path).and_then(|()| fs::create_dir(&path)).expect("replaces");
    tokens.reload().expect_err("it is reported");
    assert_eq!(role(&tokens, "cccccccccccccccc"), Some(Role::Read));
}

#[tokio::test]
async fn a_deleted_file_grants_nothing_until_it_returns() {
    let (_directory, path) = file("admin cccccccccccccccc");
    let tokens = watch(path.clone()).expect("good");
    fs::remove_file(&path).expect("removes");
    tokens.reload().expect_err("it is reported");
    assert_eq!(role(&tokens, "cccccccccccccccc"), None);
    assert!(tokens.join_keys().is_empty());
    fs::write(&path, "admin cccccccccccccccc").expect("writes");
    tokens.reload().expect("good");
    assert_eq!(role(&tokens, "cccccccccccccccc"), Some(Role::Admin));
}
