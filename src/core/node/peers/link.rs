//! What a node tells the others about the connection of a gateway.

use clock::{Duration, Instant};
use gateway::{Blocked, Link};
use mac::LinkView;
use minicbor::{Decode, Encode};

/// The latest connection of a gateway. Times count from the moment of the message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LinkEntry {
    /// Milliseconds since it began; `None` if it has ended.
    #[n(0)]
    pub(crate) open_ms: Option<u64>,
    #[n(1)]
    round_trip_ms: u32,
    #[n(2)]
    acks_on_air: bool,
    #[n(3)]
    takes_both_windows: bool,
    /// Ranges in hertz on which it refuses to send, and for how many milliseconds.
    #[n(4)]
    blocked: Vec<([u32; 2], u32)>,
}

impl LinkEntry {
    pub(crate) fn of(now: Instant, link: &Link, blocked: &[Blocked]) -> Self {
        let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        Self {
            open_ms: link
                .is_open
                .then(|| u64::try_from(now.since(link.since).as_millis()).unwrap_or(u64::MAX)),
            round_trip_ms: millis(link.round_trip.unwrap_or_default()),
            acks_on_air: link.acks_on_air,
            takes_both_windows: link.takes_both_windows,
            blocked: blocked
                .iter()
                .map(|one| (one.range_hz, millis(one.until.since(now))))
                .collect(),
        }
    }

    /// * `transit`: the delay to the node that has the connection.
    pub(crate) fn view(&self, transit: Duration) -> Option<LinkView> {
        self.open_ms.map(|_| LinkView {
            round_trip: Duration::from_millis(self.round_trip_ms.into()) + transit * 2,
            acks_on_air: self.acks_on_air,
            takes_both_windows: self.takes_both_windows,
        })
    }

    /// Returns for how long a frequency is blocked.
    pub(crate) fn blocked_for(&self, frequency_hz: u32) -> Option<Duration> {
        let blocks =
            self.blocked.iter().filter(|([from, to], _)| (*from..=*to).contains(&frequency_hz));
        blocks.map(|(_, millis)| Duration::from_millis((*millis).into())).max()
    }
}
