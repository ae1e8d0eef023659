//! `quorate lock`: the command's environment, and the guarantee that it never outlives the lock.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::sys::signal::{SigHandler, Signal, kill, killpg, signal};
use nix::unistd::Pid;
use quorate_local::Process;

use crate::support::{Cluster, Node, TIMEOUT, eventually, has_program, quorate, run, wait_until, write_file};

/// A script that ignores SIGTERM and has an orphaned child in another session. Prints both process ids.
const STUBBORN: &str = "trap '' TERM; echo $$ $(setsid sleep 120 >/dev/null & echo $!); exec sleep 120";

fn lock(node: &Node, arguments: &[&str], command: &[&str]) -> Command {
    let mut lock = quorate(&[&["lock"], arguments, &["--"], command].concat());
    lock.env("QUORATE_ENDPOINT", node.address()).env("PATH", "/usr/bin:/bin");
    lock
}

/// Undoes what the suite may have inherited: a background job ignores SIGINT and SIGQUIT, and `nohup` ignores SIGHUP.
/// `quorate lock` does not forward an ignored signal, and a shell cannot trap one.
fn restore_default_signals() -> io::Result<()> {
    for inherited in [Signal::SIGINT, Signal::SIGQUIT, Signal::SIGHUP, Signal::SIGTERM] {
        // SAFETY: no handler is installed.
        unsafe { signal(inherited, SigHandler::SigDfl) }?;
    }
    Ok(())
}

/// A running `quorate lock`, and the first line that its script printed.
struct Holder(Process, String);

impl Holder {
    fn start(node: &Node, arguments: &[&str], script: &str) -> Self {
        Self::of(&mut lock(node, arguments, &["sh", "-c", script]))
    }

    fn of(command: &mut Command) -> Self {
        // SAFETY: the closure only calls `signal`, which is allowed between fork and exec.
        unsafe { command.pre_exec(restore_default_signals) };
        let mut child =
            Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0)).expect("starts");
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().expect("piped")).read_line(&mut line).expect("reads");
        assert!(!line.is_empty(), "the command has started");
        Self(child, line.trim().into())
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }

    fn exit_code(&mut self) -> Option<i32> {
        eventually("the holder exits", TIMEOUT, || self.0.try_wait().expect("the child can be polled")).code()
    }

    /// Returns the process ids printed by the script that still exist.
    fn survivors(&self) -> Vec<&str> {
        self.1.split(' ').filter(|pid| fs::exists(format!("/proc/{pid}")).expect("readable")).collect()
    }
}

#[test]
fn the_exit_code_is_that_of_the_command_and_the_lock_is_released() {
    let cluster = Cluster::start(1, &[]);
    let nested = format!("{} strong get \"$QUORATE_LOCK_NAME\"", env!("CARGO_BIN_EXE_quorate"));
    for (command, code) in [
        (&["sh", "-c", &nested][..], 0),
        (&["sh", "-c", "exit 7"], 7),
        (&["sh", "-c", "kill -TERM $$"], 143),
        (&["/"], 126),
        (&["no-such-command"], 127),
    ] {
        let output = run(&mut lock(&cluster.nodes[0], &["job", "--no-wait"], command));
        assert_eq!(output.status.code(), Some(code), "{command:?}: {output:?}");
    }
    assert_eq!(cluster.nodes[0].get("/api/v1/strong/data/job").status, 404);
}

#[test]
fn holders_take_turns_with_growing_fencing_tokens() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let mut first = Holder::start(node, &["job"], "echo $QUORATE_FENCING_TOKEN; read code; exit $code");
    for flag in ["--no-wait", "--wait=100ms"] {
        let output = run(&mut lock(node, &["job", flag], &["echo", "ran"]));
        assert_eq!((output.status.code(), output.stdout.len()), (Some(124), 0), "{output:?}");
        let waiting = format!("waiting for the lock \"job\", which process {} on", first.pid());
        assert_eq!(String::from_utf8_lossy(&output.stderr).contains(&waiting), flag != "--no-wait", "{output:?}");
    }
    first.0.stdin.as_mut().expect("piped").write_all(b"3\n").expect("written");
    let second = Holder::start(node, &["job"], "echo $QUORATE_FENCING_TOKEN");
    assert_eq!(first.exit_code(), Some(3));
    assert!(second.1.parse::<u64>().expect("a token") > first.1.parse().expect("a token"));
}

#[test]
fn signals_are_forwarded_and_leftover_processes_are_stopped() {
    let cluster = Cluster::start(1, &[]);
    for signal in [Signal::SIGTERM, Signal::SIGHUP] {
        let script = "trap 'exit 9' TERM HUP; (trap '' HUP; exec sleep 120) & echo $!; wait";
        let mut holder = Holder::start(&cluster.nodes[0], &["job", "--no-wait"], script);
        kill(holder.pid(), signal).expect("sent");
        assert_eq!((holder.exit_code(), holder.survivors()), (Some(9), Vec::new()), "{signal}");
    }
}

fn parent(pid: Pid) -> Pid {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    Pid::from_raw(status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok()).expect("a parent"))
}

#[test]
fn inherited_children_and_their_orphans_are_not_signalled() {
    let cluster = Cluster::start(1, &[]);
    let entry_point = r#"sleep 120 & child=$!
        mkfifo $$; (sleep 120 & echo $! >$$; wait) & read grandchild <$$
        exec "$0" lock job -- sh -c "$1" "$child $grandchild""#;
    let script = "echo $0 $$ $(setsid sleep 120 >/dev/null & echo $!); exec sleep 120";
    // The command's ancestors are the supervisor, the guard and the holder.
    for (ancestor, signal, code) in [(1, Signal::SIGKILL, 125), (2, Signal::SIGKILL, 125), (3, Signal::SIGTERM, 143)] {
        let mut shell = Command::new("sh");
        shell.args(["-c", entry_point, env!("CARGO_BIN_EXE_quorate"), script]);
        shell.current_dir(cluster.nodes[0].directory.join(".."));
        let mut holder = Holder::of(shell.env("QUORATE_ENDPOINT", cluster.nodes[0].address()));
        let pids: Vec<Pid> = holder.1.split(' ').map(|pid| Pid::from_raw(pid.parse().expect("a number"))).collect();
        let [child, orphan, command, daemon] = pids[..] else { panic!("{pids:?}") };
        let inherited = parent(orphan);
        kill(inherited, Signal::SIGKILL).expect("sent");
        wait_until("its child is an orphan", || parent(orphan) != inherited);
        kill((0..ancestor).fold(command, |pid, _| parent(pid)), signal).expect("sent");
        assert_eq!(holder.exit_code(), Some(code), "ancestor {ancestor}");
        let survived = [child, orphan, command, daemon].map(|pid| kill(pid, Signal::SIGKILL).is_ok());
        assert_eq!(survived, [true, true, false, false], "ancestor {ancestor}");
    }
}

#[test]
fn ctrl_c_stops_the_workers_of_a_command_that_handles_it() {
    if !has_program("script") {
        return;
    }
    let cluster = Cluster::start(1, &[]);
    let line = format!("exec {} lock job -- sh -c \"$WORK\"", env!("CARGO_BIN_EXE_quorate"));
    // `script` provides the terminal.
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &line, "/dev/null"]);
    terminal.env_clear().env("PATH", "/usr/bin:/bin").env("SHELL", "/bin/sh");
    terminal.env("WORK", "trap 'exit 9' INT; trap '' HUP; (trap '' INT; exec sleep 120) & echo $!; wait");
    let mut holder = Holder::of(terminal.env("QUORATE_ENDPOINT", cluster.nodes[0].address()));
    holder.0.stdin.as_mut().expect("piped").write_all(b"\x03").expect("written");
    assert_eq!((holder.exit_code(), holder.survivors()), (Some(9), Vec::new()));
}

#[test]
fn the_command_of_a_killed_or_paused_holder_is_dead_before_the_next_starts() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let holders = [Signal::SIGKILL, Signal::SIGSTOP].map(|signal| {
        let holder = Holder::start(node, &[signal.as_str(), "--ttl=4s"], STUBBORN);
        killpg(holder.pid(), signal).expect("sent");
        (signal, holder)
    });
    for (signal, mut holder) in holders {
        let _next = Holder::start(node, &[signal.as_str()], "echo next");
        assert_eq!(holder.survivors(), [""; 0], "{signal}");
        kill(holder.pid(), Signal::SIGCONT).expect("sent");
        assert_eq!(holder.exit_code(), (signal == Signal::SIGSTOP).then_some(123));
    }
}

#[test]
fn a_lock_that_is_deleted_or_cannot_be_renewed_stops_its_command() {
    let mut cluster = Cluster::start(1, &[]);
    let mut deleted = Holder::start(&cluster.nodes[0], &["deleted", "--ttl=1h"], "echo $$; exec sleep 120");
    assert_eq!(cluster.nodes[0].request("DELETE", "/api/v1/strong/data/deleted", &[], b"").status, 200);
    assert_eq!((deleted.exit_code(), deleted.survivors()), (Some(123), Vec::new()));

    let mut alone = Holder::start(&cluster.nodes[0], &["alone", "--ttl=4s"], STUBBORN);
    cluster.nodes[0].kill();
    assert_eq!((alone.exit_code(), alone.survivors()), (Some(123), Vec::new()));
    assert_eq!(run(&mut lock(&cluster.nodes[0], &["alone"], &["true"])).status.code(), Some(125));
}

#[test]
fn a_holder_follows_its_token_file_and_one_whose_token_ends_says_so() {
    const OLD: &str = "old-0123456789abcdef";
    const NEW: &str = "new-0123456789abcdef";
    let root = tempfile::tempdir().expect("a directory");
    let tokens = write_file(&root, "tokens", &format!("admin {NEW}\nwrite {OLD}"));
    let node = Node::started(root.path(), "node", &["--tokens-file", &tokens]);
    let file = write_file(&root, "token", OLD);
    let mut refreshed = Holder::start(&node, &["refreshed", "--ttl=6s", "--token-file", &file], "echo; read line");
    let mut fixed = lock(&node, &["fixed", "--ttl=6s", "--token", OLD], &["sh", "-c", "echo; exec sleep 120"]);
    let mut fixed = Holder::of(fixed.stderr(Stdio::piped()));
    write_file(&root, "token", &format!("{NEW}\n"));
    write_file(&root, "tokens", &format!("admin {NEW}"));
    node.signal("HUP");

    assert_eq!(fixed.exit_code(), Some(123));
    let mut errors = String::new();
    fixed.0.stderr.as_mut().expect("piped").read_to_string(&mut errors).expect("text");
    assert!(errors.contains("renewal was rejected") && !errors.contains("deleted"), "{errors}");
    refreshed.0.stdin.as_mut().expect("piped").write_all(b"\n").expect("written");
    assert_eq!(refreshed.exit_code(), Some(0));
    assert!(node.cli(&["strong", "get", "refreshed", "--token", NEW]).is_err(), "it was released with the new token");
}
