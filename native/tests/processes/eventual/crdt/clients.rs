//! Changes through the Rust client and the command line.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::CrdtType;
use quorate_client::{Change, Client, Error, ErrorKind, Quorum, WriteOptions};

use crate::support::{Cluster, Node, outcome, quorate};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread")]
async fn clients_change_every_type_and_never_repeat_an_increment() -> Result<(), Error> {
    let mut cluster = Cluster::settled(3);
    let client = Client::connect(cluster.addresses()).await?;
    check_changes(&client).await?;
    check_errors(&client).await?;
    check_commands(&cluster.nodes[0]);

    // Two replicas store each attempt, and the third is missing for its quorum.
    cluster.nodes[2].kill();
    let all = WriteOptions { w: Some(Quorum::All), ..WriteOptions::default() };
    let single = client.change_with("unknown", Change::increment(1), all.clone()).await;
    let batched = client.change_many_with([("unknown", Change::increment(10))], all).await;
    for error in batched.into_iter().chain([single]).map(|result| result.expect_err("no quorum")) {
        assert!(error.may_appear() && error.to_string().contains("not retried"), "{error}");
    }
    let (code, _, error) = command(&cluster.nodes[0], "counter add unknown 100 --w all");
    assert!(code == 3 && error.contains("may have been applied"), "{code}: {error}");
    assert_eq!(client.get_counter("unknown").await?, 111);

    // A refused connection has changed nothing, so an increment fails over.
    for number in 0..20 {
        let client = Client::connect(cluster.addresses()).await?;
        assert_eq!(client.increment(&format!("failover{number}"), 1).await?, 1);
    }
    Ok(())
}

async fn check_changes(client: &Client) -> Result<(), Error> {
    assert_eq!((client.get_counter("n").await?, client.increment("n", i64::MIN).await?), (0, i64::MIN));
    assert_eq!((client.insert("s", ["a", "b"]).await?, client.remove("s", ["a", "z"]).await?), (2, 1));
    assert_eq!(client.get_set("s").await?, ["b".to_owned()].into());
    assert_eq!(client.set_fields("m", [("name", "Ada"), ("city", "London")]).await?, 2);
    let changed =
        client.change("m", Change::set_fields([("name", "Grace")]).and_remove(["city"]).and_expire(HOUR)).await?;
    assert_eq!((changed.count, changed.ttl.is_some()), (1, true));
    assert_eq!(changed.value.as_ref(), client.get("m").await?.value().expect("no siblings"));
    assert_eq!(client.get_map("m").await?, BTreeMap::from([("name".to_owned(), "Grace".to_owned())]));
    assert_eq!(
        [client.persist("m").await?, client.expire("s", HOUR).await?, client.persist("no").await?],
        [true, true, false]
    );

    let changes = (0..100).map(|_| ("many", Change::increment(1))).chain([("no", Change::expire(HOUR))]);
    let mut results = client.change_many(changes).await;
    assert_eq!(results.pop().and_then(Result::err).map(|error| error.kind()), Some(ErrorKind::NotFound));
    results.into_iter().try_for_each(|result| result.map(drop))?;
    let found = client.get_many(["many"]).await.remove(0)?.values.remove(0);
    assert_eq!((found.crdt_type(), &found.bytes[..]), (Some(CrdtType::Counter), &b"100"[..]));
    Ok(())
}

async fn check_errors(client: &Client) -> Result<(), Error> {
    let found = client.get("s").await?;
    let seen = WriteOptions { context: Some(found.context.clone()), ..WriteOptions::default() };
    for (result, kind) in [
        (client.increment("s", 1).await.map(drop), ErrorKind::WrongType),
        (client.get_counter("s").await.map(drop), ErrorKind::WrongType),
        (client.get_map::<u8>("m").await.map(drop), ErrorKind::WrongType),
        (client.set_fields("m", [("bytes", vec![b'1'])]).await.map(drop), ErrorKind::InvalidArgument),
        (client.change_with("s", Change::insert(["c"]), seen.clone()).await.map(drop), ErrorKind::InvalidArgument),
        // Writing back what was read would discard concurrent changes.
        (client.put_with("s", found.values[0].clone(), seen).await.map(drop), ErrorKind::InvalidArgument),
    ] {
        let error = result.expect_err("rejected");
        assert_eq!((error.kind(), error.may_appear()), (kind, false), "{error}");
    }
    Ok(())
}

fn command(node: &Node, line: &str) -> (i32, String, String) {
    outcome(quorate(&line.split(' ').collect::<Vec<_>>()).args(["--endpoint", &node.address()]))
}

fn check_commands(node: &Node) {
    // The output of a success, or a part of the error.
    for (line, expected_code, expected) in [
        ("counter add visits", 0, "1"),
        ("counter add visits -5 --ttl 1h --w all", 0, "-4"),
        ("persist visits", 0, "does not expire"),
        ("get visits", 0, "-4"),
        ("set add cart milk eggs -1", 0, r#"["-1","eggs","milk"]"#),
        ("set remove cart eggs -1", 0, r#"["milk"]"#),
        ("get cart --raw", 0, r#"["milk"]"#),
        ("map set user name=Ada born=1815 sum=a=b", 0, r#"{"born":1815,"name":"Ada","sum":"a=b"}"#),
        ("map remove user name born sum", 0, "{}"),
        ("map remove cart milk", 1, "(wrong_type)"),
        ("counter add cart", 1, "(wrong_type)"),
        ("expire user 1h", 1, "(not_found)"),
        ("counter add visits 1.5", 2, "AMOUNT"),
        ("map set user name", 2, "FIELD=VALUE"),
    ] {
        let (code, output, error) = command(node, line);
        let is_expected = if code == 0 { output.trim_end() == expected } else { error.contains(expected) };
        assert!(code == expected_code && is_expected, "{line}: {code} {output} {error}");
    }
    assert!(command(node, "expire cart 1h").1.starts_with("expires in 3"));
    assert!(command(node, "set add cart tea --json").1.contains(r#""changed":1,"ttl_s":3"#));
    assert!(outcome(&mut quorate(&["completions", "bash"])).1.contains("counter"));
}
