//! A node under a service manager, simulated by a notification socket.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use crate::support::{Node, TIMEOUT, eventually, free_port};

/// Waits for a notification with a line that starts with `line`.
fn wait_notified(manager: &UnixDatagram, line: &str) {
    let mut message = [0; 4_096];
    eventually(&format!("the manager receives {line:?}"), TIMEOUT, || {
        let length = manager.recv(&mut message).ok()?;
        let text = std::str::from_utf8(&message[..length]).expect("text");
        text.lines().any(|received| received.starts_with(line)).then_some(())
    });
}

#[test]
fn the_service_manager_is_notified_of_startup_status_and_shutdown() {
    let root = tempfile::tempdir().expect("a directory");
    let path = root.path().join("notify").to_str().expect("text").to_owned();
    let hidden = format!("quorate-test-{}", std::process::id());
    for (name, address) in [
        (path.clone(), SocketAddr::from_pathname(&path)),
        (format!("@{hidden}"), SocketAddr::from_abstract_name(&hidden)),
    ] {
        let manager = UnixDatagram::bind_addr(&address.expect("an address")).expect("binds");
        manager.set_nonblocking(true).expect("a socket");
        let mut node = Node::new(root.path(), "node", &[]);
        let mut command = node.command(&[format!("127.0.0.1:{}", free_port())]);
        command.envs([("NOTIFY_SOCKET", name.as_str()), ("WATCHDOG_USEC", "1000000")]);
        node.spawn(command);
        // The seed never responds, but startup is reported all the same.
        wait_notified(&manager, "READY=1");
        assert_eq!(node.get("/ready").status, 503);
        wait_notified(&manager, "WATCHDOG=1");
        node.kill();
        let mut command = node.command(&[]);
        command.env("NOTIFY_SOCKET", &name);
        node.spawn(command);
        wait_notified(&manager, "STATUS=serving");
        node.send_sigterm();
        wait_notified(&manager, "STOPPING=1");
        assert_eq!(node.wait_exit().code(), Some(0));
        std::fs::remove_dir_all(&node.directory).expect("deletes");
    }
}
