//! Slows down a client that guesses passwords.
//!
//! After a few wrong passwords for one name from one address, each further login from there waits
//! for a turn before its password is looked at. Delaying only the refusals would not do: a guesser
//! would take the silence for a refusal. A client that has logged in from there before needs no
//! turn, so a neighbour with an old password does not hold it up.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};

use clock::{Duration, Instant};
use mqtt::Connect;
use sha2::{Digest as _, Sha256};

/// So many wrong passwords are answered at once.
const FREE_FAILURES: u32 = 5;
/// The time between two turns.
const TURN_EVERY: Duration = Duration::from_secs(2);
/// A client whose turn is further away is refused without a look at its password.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Failures are forgotten after so long without one.
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// Maximum number of names with failures, and of clients that have logged in.
const REMEMBERED_MAX: usize = 16_384;

/// A digest, because a client chooses the length of its names.
type Key = [u8; 16];

/// The address, the user name and the client id of a login.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    name: Key,
    client: Key,
}

impl Attempt {
    pub(crate) fn new(address: IpAddr, connect: &Connect) -> Self {
        // An IPv6 host can use any address of its /64.
        let address = match address.to_canonical() {
            IpAddr::V4(address) => address.to_ipv6_mapped(),
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64),
        };
        let key = |first: &[u8], second: &str| {
            let digest = Sha256::new_with_prefix(first).chain_update(second).finalize();
            core::array::from_fn(|at| digest[at])
        };
        let name: Key = key(&address.octets(), connect.username.as_deref().unwrap_or_default());
        Self { name, client: key(&name, &connect.client_id) }
    }
}

/// When the password of a login is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Now,
    At(Instant),
    Never,
}

#[derive(Debug)]
struct Failures {
    count: u32,
    last_at: Instant,
    next_turn: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Throttle {
    failures: BTreeMap<Key, Failures>,
    known: BTreeSet<Key>,
}

impl Throttle {
    pub(crate) fn take_turn(&mut self, now: Instant, attempt: Attempt) -> Turn {
        let is_slowed =
            |it: &&mut Failures| it.count >= FREE_FAILURES && now.since(it.last_at) < FORGET_AFTER;
        let failures = self.failures.get_mut(&attempt.name).filter(is_slowed);
        // The client is known again once this password has been found right.
        let Some(failures) = failures.filter(|_| !self.known.remove(&attempt.client)) else {
            return Turn::Now;
        };
        let at = failures.next_turn.max(now);
        if at.since(now) > WAIT_MAX {
            return Turn::Never;
        }
        failures.next_turn = at + TURN_EVERY;
        if at == now { Turn::Now } else { Turn::At(at) }
    }

    pub(crate) fn failed(&mut self, now: Instant, attempt: Attempt) {
        if self.failures.len() >= REMEMBERED_MAX {
            self.failures.retain(|_, one| now.since(one.last_at) < FORGET_AFTER && one.count > 1);
        }
        while self.failures.len() >= REMEMBERED_MAX {
            self.failures.pop_first();
        }
        let first = Failures { count: 0, last_at: now, next_turn: now };
        let failures = self.failures.entry(attempt.name).or_insert(first);
        let before = if now.since(failures.last_at) < FORGET_AFTER { failures.count } else { 0 };
        (failures.count, failures.last_at) = (before.saturating_add(1), now);
        failures.next_turn = failures.next_turn.max(now + TURN_EVERY);
    }

    pub(crate) fn succeeded(&mut self, attempt: Attempt) {
        if self.known.len() >= REMEMBERED_MAX {
            self.known.pop_first();
        }
        self.known.insert(attempt.client);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guesser_waits_for_turns_and_a_known_client_does_not() {
        let (mut throttle, now) = (Throttle::default(), Instant::from_secs(100));
        let [guesser, known] = [1, 2].map(|id| Attempt { name: [0; 16], client: [id; 16] });
        throttle.succeeded(known);
        for _ in 0..FREE_FAILURES {
            assert_eq!(throttle.take_turn(now, guesser), Turn::Now);
            throttle.failed(now, guesser);
        }
        let turns = [(); 3].map(|()| throttle.take_turn(now, guesser));
        assert_eq!(
            turns,
            [Turn::At(now + TURN_EVERY), Turn::At(now + TURN_EVERY + TURN_EVERY), Turn::Never]
        );
        assert_eq!(throttle.take_turn(now, known), Turn::Now);
        assert_eq!(throttle.take_turn(now, Attempt { name: [1; 16], ..guesser }), Turn::Now);
        assert_eq!(throttle.take_turn(now + FORGET_AFTER, guesser), Turn::Now);
    }
}
