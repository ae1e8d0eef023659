//! The lingering close. A socket that is closed while its client still sends is reset, and the reset destroys the last
//! response: usually the error that says why the rest was not read.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{Ends, stopped};
use crate::limits::{LINGER_MAX, LINGER_SILENCE_MAX};

/// The time that is left once the node shuts down.
const STOPPING_MAX: Duration = Duration::from_millis(500);
const DISCARDED_BYTES: usize = 16 * 1_024;

/// Discards input until the client closes its side too. A shortage of connections ends that.
pub(super) async fn linger(socket: TcpStream, mut ends: Ends) {
    let stopping = async {
        stopped(&mut ends.stop).await;
        sleep(STOPPING_MAX).await;
    };
    tokio::select! {
        _ = timeout(LINGER_MAX, discard_all(&socket)) => {}
        () = ends.crowded.notified() => {}
        () = stopping => {}
    }
}

async fn discard_all(socket: &TcpStream) -> io::Result<()> {
    loop {
        timeout(LINGER_SILENCE_MAX, socket.readable()).await??;
        match discard(socket) {
            Ok(0) => return Ok(()),
            Ok(_) => tokio::task::yield_now().await,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

/// A function of its own, so that the buffer is no part of the connection's task.
fn discard(socket: &TcpStream) -> io::Result<usize> {
    socket.try_read(&mut [0; DISCARDED_BYTES])
}
