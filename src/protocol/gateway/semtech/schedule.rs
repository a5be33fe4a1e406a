//! Holds back the downlinks of packet forwarders that speak protocol version 1.
//!
//! Such a forwarder has no queue. It writes each downlink into the radio's one transmit buffer,
//! which overwrites a downlink that still waits there, and it sends no TX_ACK. A downlink is
//! therefore released shortly before its time, and only after the one before it is over. Sources:
//! issues 11 and 55 of Lora-net/lora_gateway; TheThingsNetwork/lorawan-stack,
//! `pkg/gatewayserver/io/udp/config.go`.
//!
//! Times are counted from the arrival of the uplink, so they are late by the uplink's way through
//! the network. A release at the end of the previous downlink thus never comes too early.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use lorawan::{Downlink, GatewayEui, TxStatus};

use super::in_flight::IN_FLIGHT_MAX;
use crate::values::GatewaySettings;

/// A downlink is released this long before it is due, as by The Things Stack.
const LEAD: Duration = Duration::from_millis(800);
/// Least time between the end of one downlink and the start of the next. It covers the round trip
/// to the gateway.
const GAP_MIN: Duration = Duration::from_millis(200);

/// A gateway, and the time at which one of its downlinks begins.
type Key = (GatewayEui, Instant);

#[derive(Debug)]
struct Entry {
    end: Instant,
    /// The time of the release; after the release, `end`.
    deadline: Instant,
    /// `None` after the release.
    waiting: Option<(Downlink, GatewaySettings)>,
}

/// The downlinks of version 1 forwarders that are not over yet.
#[derive(Debug, Default)]
pub(crate) struct JitSchedule {
    entries: BTreeMap<Key, Entry>,
    deadlines: BTreeSet<(Instant, Key)>,
}

impl JitSchedule {
    /// Adds a downlink that begins at `start`, and returns what a forwarder with a queue would
    /// answer. Unless that is [`TxStatus::Ok`], nothing is added.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        start: Instant,
        downlink: &Downlink,
        settings: GatewaySettings,
    ) -> TxStatus {
        if start <= now {
            return TxStatus::TooLate;
        }
        if self.entries.len() >= IN_FLIGHT_MAX {
            return TxStatus::QueueFull;
        }
        let key = (downlink.gateway, start);
        let len = u8::try_from(downlink.phy_payload.len()).unwrap_or(u8::MAX);
        let end = start + lorawan::airtime(downlink.modulation, len, false);
        let is_own = |((gateway, _), _): &(&Key, &Entry)| *gateway == downlink.gateway;
        let before = self.entries.range(..key).next_back().filter(is_own).map(|(_, one)| one.end);
        let after = self.entries.range(key..).next().filter(is_own);
        if before.is_some_and(|before| before + GAP_MIN > start)
            || after.is_some_and(|((_, next), one)| one.waiting.is_none() || end + GAP_MIN > *next)
        {
            return TxStatus::CollisionPacket;
        }
        if let Some((next, deadline)) = after.map(|(key, one)| (*key, one.deadline)) {
            self.set_deadline(next, deadline.max(end));
        }
        let deadline = start.saturating_sub(LEAD).max(before.unwrap_or(now)).max(now);
        let waiting = Some((downlink.clone(), settings));
        self.entries.insert(key, Entry { end, deadline, waiting });
        self.deadlines.insert((deadline, key));
        TxStatus::Ok
    }

    /// Returns the next downlink whose release is due, and forgets those that are over.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<(Downlink, GatewaySettings)> {
        while let Some((deadline, key)) = self.deadlines.first().copied()
            && deadline <= now
        {
            self.deadlines.pop_first();
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            if let Some(due) = entry.waiting.take() {
                let end = entry.end;
                self.set_deadline(key, end);
                return Some(due);
            }
            self.entries.remove(&key);
        }
        None
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// The number of downlinks that are not released yet.
    pub(crate) fn waiting(&self) -> usize {
        self.entries.values().filter(|entry| entry.waiting.is_some()).count()
    }

    fn set_deadline(&mut self, key: Key, deadline: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        self.deadlines.remove(&(entry.deadline, key));
        entry.deadline = deadline;
        self.deadlines.insert((deadline, key));
    }
}
