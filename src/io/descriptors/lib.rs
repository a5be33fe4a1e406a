//! Shares the process's limit on open files, so that no crowd of connections takes the last ones.
//!
//! The kernel gives out the lowest free descriptor. The number of a new socket therefore shows that
//! all lower ones are in use, and nothing needs to be counted.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};

/// The descriptors between the limits of two users, unless the process has very few.
const STEP: u64 = 128;
/// The pause after the system has given no socket.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Who is at the other end of a connection. The first ones are refused first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum User {
    /// An MQTT client.
    Mqtt,
    /// A server that this node calls, like the target of an integration.
    Target,
    /// A Basics Station.
    Station,
    /// A client of the API, a probe or a browser.
    Http,
    /// Another node. Like files and the command's socket, it may take the last descriptor.
    Peer,
}

impl User {
    /// Returns the lowest descriptor that this user does not get.
    fn end(self, limit: u64) -> u64 {
        let steps = match self {
            Self::Mqtt => 4,
            Self::Target => 3,
            Self::Station => 2,
            Self::Http => 1,
            Self::Peer => 0,
        };
        limit - steps * STEP.min(limit / 8)
    }

    /// Checks whether this user may keep a new socket, and logs a refusal.
    pub fn admit(self, socket: &impl AsRawFd) -> io::Result<()> {
        let Some(limit) = getrlimit(Resource::Nofile).current else { return Ok(()) };
        if u64::try_from(socket.as_raw_fd()).is_ok_and(|number| number < self.end(limit)) {
            return Ok(());
        }
        if is_time_to_warn() {
            let user = format!("{self:?}");
            tracing::warn!(limit, user, "connections are refused: raise the limit on open files");
        }
        Err(Errno::MFILE.into())
    }

    /// Waits for the next connection that this user may keep. This is cancel-safe.
    pub async fn accept(self, listener: &TcpListener) -> (TcpStream, SocketAddr) {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) if self.admit(&stream).is_ok() => return (stream, peer),
                Ok(_) => {}
                Err(error) => pause_after(&error).await,
            }
        }
    }
}

/// Logs why a listener has got no connection, and waits until it may try again.
pub async fn pause_after(error: &io::Error) {
    if is_shortage(error) && is_time_to_warn() {
        tracing::warn!(%error, "connections wait, because the system gives no socket");
    }
    tokio::time::sleep(ACCEPT_PAUSE).await;
}

/// Returns whether the system lacks descriptors, memory or processes, which may pass.
pub fn is_shortage(error: &io::Error) -> bool {
    let shortages = [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS, Errno::AGAIN];
    Errno::from_io_error(error).is_some_and(|errno| shortages.contains(&errno))
}

fn is_time_to_warn() -> bool {
    static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned_at = WARNED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY);
    if is_due {
        *warned_at = Some(Instant::now());
    }
    is_due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_leaves_some_descriptors_to_the_next() {
        let users = [User::Mqtt, User::Target, User::Station, User::Http, User::Peer];
        assert_eq!(users.map(|user| user.end(256)), [128, 160, 192, 224, 256]);
        assert_eq!(users.map(|user| user.end(4_096)), [3_584, 3_712, 3_840, 3_968, 4_096]);
    }
}
