//! Clients that close their connections while the runtime does not run. Blocking its only thread stands for a pause or
//! an overload.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream};

use quorate_core::limits::WRITE_LEASE;
use tokio::io::AsyncReadExt as _;

use super::*;

/// Serves a port, and reports for each byte that it reads whether the client has given up by then.
fn serve(stop: watch::Receiver<bool>) -> (SocketAddr, mpsc::UnboundedReceiver<bool>) {
    let listener = Listener::bind((Ipv4Addr::LOCALHOST, 0).into(), 8, None).expect("a free port");
    let address = listener.socket.local_addr().expect("it is bound");
    let (report, reports) = mpsc::unbounded_channel();
    tokio::spawn(listener.run(Bytes::new(), stop, move |mut connection| async move {
        while connection.accepted.stream.read_u8().await.is_ok() {
            let write = Presence::begin_write().expect("it is a client's task");
            report.send(write.is_given_up()).expect("the test listens");
        }
    }));
    (address, reports)
}

#[tokio::test]
async fn a_client_has_given_up_if_it_waited_before_it_closed_however_late_its_request_is_read() {
    for (case, is_accepted, waits, closes, expected) in [
        ("gives up in the accept queue", false, true, true, true),
        ("gives up on an idle connection", true, true, true, true),
        ("still waits in the accept queue", false, true, false, false),
        ("still waits on an idle connection", true, true, false, false),
        ("closes at once in the accept queue", false, false, true, false),
        ("closes at once on an idle connection", true, false, true, false),
    ] {
        let (_stop, stopped) = watch::channel(false);
        let (address, mut reports) = serve(stopped);
        tokio::task::yield_now().await;
        let mut client = TcpStream::connect(address).expect("it listens");
        client.set_nodelay(true).expect("it is open");
        client.set_read_timeout(Some(3 * WRITE_LEASE)).expect("a timeout");
        if is_accepted {
            client.write_all(b"a").expect("it is sent");
            assert_eq!(reports.recv().await, Some(false), "{case}");
            client.read(&mut [0]).expect_err("there is no response");
        }
        client.write_all(b"b").expect("it is sent");
        if waits {
            client.read(&mut [0]).expect_err("there is no response");
        }
        if closes {
            client.shutdown(Shutdown::Write).expect("it is open");
        }
        assert_eq!(reports.recv().await, Some(expected), "{case}");
    }
}
