//! Detects that a peer has closed its side of a TCP connection, even if unread bytes precede that.

use std::time::Duration;

use tokio::io::Interest;
use tokio::net::TcpStream;

/// What the kernel knows about a connection, however long ago this process last looked at it.
pub(super) struct TcpInfo {
    pub(super) is_closed: bool,
    /// The time since the last bytes arrived.
    pub(super) silence: Duration,
}

impl TcpInfo {
    /// Reads the socket option `TCP_INFO`, for which no library has a safe wrapper.
    #[cfg(target_os = "linux")]
    pub(super) fn of(socket: &TcpStream) -> Option<Self> {
        use std::os::fd::AsRawFd as _;

        use nix::libc;

        /// `TCP_ESTABLISHED` in `tcp_states.h`.
        const ESTABLISHED: u8 = 1;

        let mut length = libc::socklen_t::try_from(size_of::<libc::tcp_info>()).ok()?;
        // SAFETY: the struct consists of integers, for which zero is valid.
        let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
        let buffer = (&raw mut info).cast();
        // SAFETY: the socket is open, and the kernel writes at most `length` bytes to `buffer`.
        let result =
            unsafe { libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, buffer, &raw mut length) };
        let silence = Duration::from_millis(info.tcpi_last_data_recv.into());
        (result == 0).then_some(Self { is_closed: info.tcpi_state != ESTABLISHED, silence })
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) const fn of(_: &TcpStream) -> Option<Self> {
        None
    }
}

/// Returns once the peer has closed its side.
#[cfg(target_os = "linux")]
pub(super) async fn closed(socket: &TcpStream) {
    // The socket is not registered for urgent data, so only a close is reported.
    let _ = socket.ready(Interest::PRIORITY).await;
}

/// Returns once the peer has closed its side. Here, only polling shows that behind unread bytes.
#[cfg(not(target_os = "linux"))]
pub(super) async fn closed(socket: &TcpStream) {
    while socket.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
        tokio::time::sleep(quorate_core::limits::WRITE_LEASE / 10).await;
    }
}

/// Returns true if the runtime has seen the peer's close. It makes no system call.
#[cfg(target_os = "linux")]
pub(super) fn is_known_closed(socket: &TcpStream) -> bool {
    socket.try_io(Interest::PRIORITY, || Ok(())).is_ok()
}

#[cfg(not(target_os = "linux"))]
pub(super) const fn is_known_closed(_: &TcpStream) -> bool {
    false
}
