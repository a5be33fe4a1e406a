//! One POST of the Backend Interfaces, to a join server or to a roaming partner.

use clock::Duration;

use crate::target::Target;

/// The longest call. RX2 of a join-request opens after six seconds.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A server that hangs holds this many connections for each second of [`CALL_TIMEOUT`].
const CALLS_PER_SECOND_MAX: u32 = 500;

/// A message, and where it goes.
#[derive(Clone, Debug)]
pub struct Post {
    /// The other server.
    pub target: Target,
    /// The message.
    pub body: Vec<u8>,
    /// Whether it may take the connection of an earlier one. A server can close that just as the
    /// message is written, which is too much of a risk for one that cannot be repeated.
    pub shares_connection: bool,
}

/// Errors: the name of the field in the API, and what it may be.
pub(crate) fn check_calls_per_second(calls: u32) -> Result<(), (&'static str, String)> {
    match calls {
        1..=CALLS_PER_SECOND_MAX => Ok(()),
        _ => Err(("callsPerSecond", format!("1 to {CALLS_PER_SECOND_MAX}"))),
    }
}
