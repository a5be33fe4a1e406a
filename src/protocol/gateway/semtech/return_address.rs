//! Chooses the address for a downlink when several packet forwarders use the same gateway EUI.
//!
//! Gateways can end up with the same EUI when their owners copy an example configuration and do not
//! change the gateway ID. If two gateways have the same EUI, a listener receives PULL_DATA
//! alternately from two addresses. When two gateways share an EUI, the source address of a
//! PUSH_DATA shows which gateway received the uplink. The listener stores an uplink's source
//! address in [`Uplink::context`], and that value is passed back to the listener with the downlink.
//! An address change does not always mean a second gateway, because a NAT can also change the
//! address of a single packet forwarder. After a NAT changes a packet forwarder's address, no more
//! datagrams arrive from the old address. In the normal case of one forwarder per EUI, the listener
//! sends each downlink to the source address of the latest PULL_DATA.
//!
//! The node that sends a downlink is not necessarily the node that received the PUSH_DATA.
//! Different nodes might see different source addresses for the same packet forwarder if the
//! forwarder is behind a NAT. The source address of an uplink is therefore only a hint about where
//! to send the downlink. The node that sends the downlink compares the uplink's source address with
//! the addresses from which it has received PULL_DATA. A downlink is only ever sent to an address
//! from which a PULL_DATA has arrived.
//!
//! [`Uplink::context`]: lorawan::Uplink::context

use std::net::SocketAddr;

use bytes::Bytes;
use clock::Instant;

use super::seen::Path;
use crate::values::PATH_AGE_MAX;

/// Maximum number of previous addresses remembered for each gateway EUI.
const OTHERS_MAX: usize = 3;

/// Describes whether a gateway's PULL_DATA came from a new address or from an address seen before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressChange {
    /// The PULL_DATA came from an address that is new or was not used recently.
    New,
    /// The source address of PULL_DATA has switched back to a recently used address. A NAT would
    /// not give a forwarder its old address back. If PULL_DATA arrives from the old address again,
    /// a second forwarder must therefore be using the same gateway EUI.
    DuplicateEui {
        /// The address of the other packet forwarder that uses the gateway EUI.
        other: SocketAddr,
    },
    /// The PULL_DATA came from an address that is already known for this gateway.
    Alternation,
}

/// Remembers the addresses from which a gateway EUI has recently sent PULL_DATA. These addresses
/// reveal whether several packet forwarders share the EUI.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReturnAddresses {
    /// All known addresses except the most recent, sorted from oldest to newest.
    others: Vec<Path>,
    /// Whether two packet forwarders appear to share this gateway EUI. This flag is set when the
    /// source address of PULL_DATA changes and then changes back.
    are_two: bool,
}

impl ReturnAddresses {
    /// Records that the source address of the gateway's PULL_DATA has changed.
    pub(crate) fn turn(&mut self, before: Path, latest: Path) -> AddressChange {
        let now = latest.last_pull;
        self.others.retain(|path| now.since(path.last_pull) <= PATH_AGE_MAX);
        let back = self.others.iter().position(|path| path.address == latest.address);
        if let Some(back) = back {
            self.others.remove(back);
        }
        if self.others.len() == OTHERS_MAX {
            self.others.remove(0);
        }
        self.others.push(before);
        match back {
            None => AddressChange::New,
            Some(_) if core::mem::replace(&mut self.are_two, true) => AddressChange::Alternation,
            Some(_) => AddressChange::DuplicateEui { other: before.address },
        }
    }

    /// Handles a PULL_DATA whose source address has not changed. If no other address has recently
    /// sent a PULL_DATA with this gateway EUI, the EUI is considered unique again.
    pub(crate) fn stay(&mut self, now: Instant) {
        self.others.retain(|path| now.since(path.last_pull) <= PATH_AGE_MAX);
        if self.others.is_empty() && self.are_two {
            *self = Self::default();
        }
    }

    /// Returns the value for an uplink's `context` field: the uplink's source address (`from`) as
    /// text. The source address is needed only to choose between several packet forwarders that
    /// share an EUI. With only one forwarder there is no address to choose, so the function returns
    /// an empty value.
    pub(crate) fn context(&self, from: SocketAddr) -> Bytes {
        if self.are_two { from.to_string().into() } else { Bytes::new() }
    }

    /// Chooses the address for a downlink, so that it reaches the same packet forwarder that
    /// received the uplink. The `context` argument holds the uplink's source address. The function
    /// first looks for a recent PULL_DATA that came from the same IP address and port as the
    /// uplink. If there is none, the function looks for a PULL_DATA from the same IP address and
    /// any port. If no PULL_DATA came from the uplink's IP address, the function returns `latest`,
    /// the source of the most recent PULL_DATA.
    pub(crate) fn of_frame(&self, now: Instant, latest: Path, context: &[u8]) -> Path {
        let from = core::str::from_utf8(context).ok().and_then(|text| text.parse().ok());
        let Some(from) = from.filter(|_: &SocketAddr| self.are_two) else { return latest };
        self.find(now, latest, |address| address == from)
            .or_else(|| self.find(now, latest, |address| address.ip() == from.ip()))
            .unwrap_or(latest)
    }

    /// Returns the downlink route to the packet forwarder that sends PULL_DATA from `address`. If
    /// `address` has sent no PULL_DATA recently, the function falls back to the gateway's most
    /// recent route (`latest`).
    pub(crate) fn of_address(&self, now: Instant, latest: Path, address: SocketAddr) -> Path {
        self.find(now, latest, |other| other == address).unwrap_or(latest)
    }

    /// Returns whether this gateway EUI appears to be used by only one packet forwarder.
    pub(crate) const fn is_one(&self) -> bool {
        !self.are_two
    }

    fn find(&self, now: Instant, latest: Path, fits: impl Fn(SocketAddr) -> bool) -> Option<Path> {
        let newest_first = [latest].into_iter().chain(self.others.iter().rev().copied());
        let mut alive = newest_first.filter(|path| now.since(path.last_pull) <= PATH_AGE_MAX);
        alive.find(|path| fits(path.address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(port: u16, second: u64) -> Path {
        Path {
            address: SocketAddr::from(([192, 0, 2, 1], port)),
            last_pull: Instant::from_secs(second),
            version: crate::semtech::Version::V2,
        }
    }

    #[test]
    fn one_forwarder_is_left_once_the_other_has_been_silent() {
        let mut addresses = ReturnAddresses::default();
        assert_eq!(addresses.turn(path(1, 0), path(2, 5)), AddressChange::New);
        let twin = AddressChange::DuplicateEui { other: path(2, 5).address };
        assert_eq!(addresses.turn(path(2, 5), path(1, 10)), twin);
        addresses.stay(Instant::from_secs(20));
        assert!(!addresses.is_one());
        addresses.stay(Instant::from_secs(10) + PATH_AGE_MAX);
        assert!(addresses.is_one());
    }

    #[test]
    fn a_context_chooses_among_the_paths_of_two_forwarders() {
        let now = Instant::from_secs(12);
        let (old, latest) = (path(1, 5), path(2, 10));
        let mut addresses = ReturnAddresses::default();
        addresses.turn(old, latest);
        assert_eq!(addresses.context(old.address), "", "a NAT has moved one forwarder");
        assert_eq!(addresses.of_frame(now, latest, b"192.0.2.1:1"), latest);
        addresses.turn(latest, path(1, 11));
        addresses.turn(path(1, 11), latest);
        assert_eq!(addresses.context(old.address), "192.0.2.1:1");
        let chosen =
            |context: &str| addresses.of_frame(now, latest, context.as_bytes()).address.port();
        assert_eq!(chosen("192.0.2.1:1"), 1);
        assert_eq!(chosen("192.0.2.1:3"), 2, "the latest of the same host");
        assert_eq!(chosen("198.51.100.9:1"), 2, "as another node sees a forwarder behind a NAT");
        assert_eq!((chosen(""), chosen("\u{1}?")), (2, 2));
    }

    #[test]
    fn the_longest_address_fits_into_a_context() {
        let ip = std::net::Ipv6Addr::from([0xFFFF_u16; 8]);
        let address = std::net::SocketAddrV6::new(ip, u16::MAX, 0, u32::MAX).into();
        let context =
            ReturnAddresses { are_two: true, ..ReturnAddresses::default() }.context(address);
        assert!(context.len() <= lorawan::CONTEXT_LEN_MAX);
        let text = core::str::from_utf8(&context).unwrap();
        assert_eq!(text.parse(), Ok(address));
    }
}
