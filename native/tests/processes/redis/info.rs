//! The figures of `INFO`, which `redis-cli --stat` and exporters show.

use super::{eventual, start, strong};
use crate::support::wait_until;

#[test]
fn each_port_counts_its_own_commands_hits_and_keys() {
    let cluster = start(1, &[]);
    for port in [strong, eventual] {
        let mut client = port(&cluster.nodes[0]);
        let statistics = |info: String| {
            ["total_commands_processed:", "keyspace_hits:", "keyspace_misses:", "total_error_replies:"].map(|name| {
                info.split(r"\r\n").find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok()).expect(name)
            })
        };
        let cases: [(&[&str], _); 7] = [
            (&["SET a 1", "SET b 2 EX 9000", "HSET h f v"], [3, 0, 0, 0]),
            (&["GET a", "GET x", "MGET a x b"], [3, 3, 2, 0]),
            (&["EXISTS a x y", "TTL a", "TTL x", "TYPE x"], [4, 2, 4, 0]),
            (&["HGETALL h", "HGETALL x", "HMGET h g f", "HLEN x", "HSCAN x 0"], [5, 2, 3, 0]),
            (&["MULTI", "GET a", "GET x", "EXEC"], [4, 1, 1, 0]),
            (&["NONSENSE", "INCR", "INCR h"], [1, 0, 0, 3]),
            (&["HELLO 3", "SELECT 12", "GET a", "SMEMBERS a", "SET a 1"], [5, 0, 2, 0]),
        ];
        for (commands, expected) in cases {
            let mut before = statistics(client.run("INFO stats"));
            // That `INFO` is a command too.
            before[0] += 1;
            let responses: Vec<_> = commands.iter().map(|command| client.run(command)).collect();
            let after = statistics(client.run("INFO stats"));
            assert_eq!([0, 1, 2, 3].map(|at| after[at] - before[at]), expected, "{commands:?}: {responses:?}");
        }
        for part in [
            "db0:keys=3,expires=1,avg_ttl=8",
            "db12:keys=1,expires=0,avg_ttl=0",
            "cmdstat_set:calls=3,usec=",
            "rejected_calls=1,failed_calls=1",
            "errorstat_WRONGTYPE:count=1",
            r"connected_clients:1\r",
        ] {
            wait_until(part, || client.run("INFO all").contains(part));
        }
        assert_eq!(client.run("ROLE"), r#"["master", :0, []]"#);
    }
}
