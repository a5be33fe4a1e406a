//! The ledger of the air time that each gateway has used in each sub-band within the last hour.
//!
//! The node that sends a downlink to its gateway books it, and reports the sub-band's account to
//! the other nodes. So the device's owner can choose a window, and the next node that the gateway
//! connects to goes on from there. Only the node that made an entry changes it, and its numbers
//! only grow, so reports can be merged in any order and more than once.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use lorawan::{DUTY_CYCLE_WINDOW, DutyCycle, GatewayEui};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

/// One entry sums up this much time, so air time stays on the account up to this much longer.
const PERIOD: Duration = Duration::from_secs(300);
/// Longest time from a booking to the end of its frame: RX2 after an RX1 delay of 15 s.
const ENDS_WITHIN: Duration = Duration::from_secs(20);
/// Share of a limit that counts as used in the node's first hour, if it has no account.
const ASSUMED_PERCENT: u32 = 25;
/// A node writes each frame of its own to disk, and those of other nodes after this share of the
/// limit. So a restart loses too little to need an allowance, which would add up in a crash loop.
const PERSIST_PERCENT: u32 = 2;
/// A smaller step of the wall clock hardly ages an account.
const CLOCK_STEP_MIN: Duration = Duration::from_secs(60);
/// Identifies the entry with the assumed air time. It is the same on all nodes, and counts once.
const ASSUMED: EntryId = (0, 0);
/// Number of bookings that are remembered until the gateway's TX_ACK.
const BOOKINGS_MAX: usize = 16_384;

/// Which downlinks go first when air time is short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    JoinAccept,
    /// The device waits for it: an acknowledgement, or the answer to ADRACKReq or a MAC command.
    Answer,
    /// A queue item of a device or a multicast group.
    Item,
    /// A downlink that has nothing but MAC requests.
    MacRequests,
}

impl Priority {
    /// The last 5 % cover a frame whose node dies before it has reported it.
    const fn ceiling_percent(self) -> u32 {
        match self {
            Self::JoinAccept => 95,
            Self::Answer => 90,
            Self::Item => 75,
            Self::MacRequests => 50,
        }
    }
}

/// A random number of the node's boot, and the number of a [`PERIOD`] of its clock.
type EntryId = (u32, u32);
type AccountId = (GatewayEui, DutyCycle);

/// The account of a gateway's sub-band, as it goes to other nodes and to the disk.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AirtimeReport {
    /// The gateway.
    #[n(0)]
    pub gateway: GatewayEui,
    /// The sub-band.
    #[n(1)]
    pub sub_band: DutyCycle,
    #[n(2)]
    entries: Vec<ReportedEntry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct ReportedEntry {
    #[n(0)]
    id: EntryId,
    #[n(1)]
    booked_us: u32,
    #[n(2)]
    refused_us: u32,
    #[n(3)]
    expires_in_ms: u32,
}

/// What a gateway has used of a sub-band within the last hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AirtimeUse {
    /// The sub-band and its limit.
    pub sub_band: DutyCycle,
    /// The air time that counts against the limit.
    pub used: Duration,
    /// The part of `used` that stands for the time before the ledger began.
    pub assumed: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    booked: Duration,
    refused: Duration,
    expires_at: Instant,
}

#[derive(Debug, Default)]
struct Account {
    entries: BTreeMap<EntryId, Entry>,
    /// What other nodes have booked since this one last wrote the account to disk.
    unpersisted: Duration,
}

impl Account {
    fn entry(&mut self, id: EntryId, expires_at: Instant) -> &mut Entry {
        let empty = Entry { booked: Duration::ZERO, refused: Duration::ZERO, expires_at };
        self.entries.entry(id).or_insert(empty)
    }

    fn current(&self, now: Instant) -> impl Iterator<Item = (&EntryId, &Entry)> {
        self.entries.iter().filter(move |(_, entry)| entry.expires_at > now)
    }

    fn used(&self, now: Instant) -> Duration {
        self.current(now).map(|(_, entry)| entry.booked.saturating_sub(entry.refused)).sum()
    }
}

/// The accounts of all gateways. An account ends an hour after its last frame.
#[derive(Debug, Default)]
pub(crate) struct AirtimeLedger {
    boot: u32,
    began_at: Instant,
    pruned_at: Instant,
    last_clocks: Option<Now>,
    accounts: BTreeMap<AccountId, Account>,
    bookings: BTreeMap<(GatewayEui, u32), (DutyCycle, EntryId, Duration)>,
}

impl AirtimeLedger {
    pub(crate) fn new(random: u32) -> Self {
        Self { boot: random.max(1), ..Self::default() }
    }

    pub(crate) const fn begin(&mut self, now: Instant) {
        self.began_at = now;
    }

    /// Returns whether the wall clock has stepped forward since the last call.
    pub(super) fn has_clock_stepped(&mut self, now: Now) -> bool {
        self.last_clocks.replace(now).is_some_and(|last| {
            now.wall.since(last.wall) >= now.instant.since(last.instant) + CLOCK_STEP_MIN
        })
    }

    /// Returns whether a frame stays within the share of the limit that its priority may use.
    pub(super) fn has_room(
        &self,
        now: Instant,
        id: AccountId,
        airtime: Duration,
        priority: Priority,
    ) -> bool {
        let account = self.accounts.get(&id);
        let used = account.map_or_else(|| self.assumed(now, id.1), |account| account.used(now));
        used + airtime <= percent(id.1, priority.ceiling_percent())
    }

    fn assumed(&self, now: Instant, sub_band: DutyCycle) -> Duration {
        let is_first_hour = now < self.began_at + DUTY_CYCLE_WINDOW;
        if is_first_hour { percent(sub_band, ASSUMED_PERCENT) } else { Duration::ZERO }
    }

    /// Books a frame. The caller writes the account to disk.
    pub(super) fn book(
        &mut self,
        now: Instant,
        id: AccountId,
        downlink_id: u32,
        airtime: Duration,
    ) {
        if !self.accounts.contains_key(&id) {
            let (assumed, until) = (self.assumed(now, id.1), self.began_at + DUTY_CYCLE_WINDOW);
            self.accounts.entry(id).or_default().entry(ASSUMED, until).booked = assumed;
        }
        let entry = self.add(now, id, airtime);
        if self.bookings.len() >= BOOKINGS_MAX {
            self.bookings.pop_first();
        }
        self.bookings.insert((id.0, downlink_id), (id.1, entry, airtime));
        self.accounts.entry(id).or_default().unpersisted = Duration::ZERO;
    }

    /// Returns whether an account is due to be written to disk, which the caller then does.
    pub(crate) fn take_due(&mut self, id: AccountId) -> bool {
        let Some(account) = self.accounts.get_mut(&id) else { return false };
        let is_due = account.unpersisted >= percent(id.1, PERSIST_PERCENT);
        if is_due {
            account.unpersisted = Duration::ZERO;
        }
        is_due
    }

    fn add(&mut self, now: Instant, id: AccountId, airtime: Duration) -> EntryId {
        let period = u32::try_from(now.as_micros() / 1_000_000 / PERIOD.as_secs()).unwrap_or(0);
        let expires_at = Instant::ZERO + PERIOD * (period + 1) + ENDS_WITHIN + DUTY_CYCLE_WINDOW;
        let account = self.accounts.entry(id).or_default();
        account.entry((self.boot, period), expires_at).booked += airtime;
        account.unpersisted += airtime;
        (self.boot, period)
    }

    /// Ends a booking, and gives its air time back if the gateway has refused the frame. Returns
    /// the sub-band whose account has changed.
    pub(super) fn settle(
        &mut self,
        gateway: GatewayEui,
        downlink_id: u32,
        is_refused: bool,
    ) -> Option<DutyCycle> {
        let booking = self.bookings.remove(&(gateway, downlink_id));
        let (sub_band, entry, airtime) = booking.filter(|_| is_refused)?;
        self.accounts.get_mut(&(gateway, sub_band))?.entries.get_mut(&entry)?.refused += airtime;
        Some(sub_band)
    }

    /// Counts a time of which nothing is known as if the gateway had sent at its limit.
    pub(super) fn add_unknown_time(&mut self, now: Instant, gateway: GatewayEui, time: Duration) {
        for AirtimeUse { sub_band, .. } in self.uses(now, gateway) {
            let airtime = sub_band.share_of(time).min(percent(sub_band, ASSUMED_PERCENT));
            self.add(now, (gateway, sub_band), airtime);
        }
    }

    /// Takes in a report that was made `age` ago. Returns whether any of it is still current.
    pub(super) fn merge(&mut self, now: Instant, report: &AirtimeReport, age: Duration) -> bool {
        let mut is_current = false;
        for reported in &report.entries {
            let left = Duration::from_millis(reported.expires_in_ms.into()).saturating_sub(age);
            if left.is_zero() {
                continue;
            }
            is_current = true;
            let expires_at = now + left.min(PERIOD + ENDS_WITHIN + DUTY_CYCLE_WINDOW);
            let account = self.accounts.entry((report.gateway, report.sub_band)).or_default();
            let entry = account.entry(reported.id, expires_at);
            let added =
                Duration::from_micros(reported.booked_us.into()).saturating_sub(entry.booked);
            entry.booked += added;
            entry.refused = entry.refused.max(Duration::from_micros(reported.refused_us.into()));
            account.unpersisted += added;
        }
        is_current
    }

    /// Takes in what this node has written to disk. Returns whether any of it is still current.
    pub(crate) fn restore(&mut self, now: Instant, report: &AirtimeReport, age: Duration) -> bool {
        let is_current = self.merge(now, report, age);
        if is_current && planted_bugs::planted(Bug::RestartBooksAirtime) {
            let unpersisted = percent(report.sub_band, PERSIST_PERCENT);
            self.add(now, (report.gateway, report.sub_band), unpersisted);
        }
        is_current
    }

    /// Drops what is older than an hour, once in a period. Returns the accounts that have ended.
    pub(super) fn prune(&mut self, now: Instant) -> Vec<AccountId> {
        let mut ended = Vec::new();
        if now.since(self.pruned_at) >= PERIOD {
            self.pruned_at = now;
            self.accounts.retain(|id, account| {
                account.entries.retain(|_, entry| entry.expires_at > now);
                ended.extend(account.entries.is_empty().then_some(*id));
                !account.entries.is_empty()
            });
        }
        ended
    }

    pub(crate) fn report(&self, now: Instant, (gateway, sub_band): AccountId) -> AirtimeReport {
        let number = |value: u128| u32::try_from(value).unwrap_or(u32::MAX);
        let account = self.accounts.get(&(gateway, sub_band));
        let entries = account.into_iter().flat_map(|account| account.current(now));
        let entries = entries.map(|(id, entry)| ReportedEntry {
            id: *id,
            booked_us: number(entry.booked.as_micros()),
            refused_us: number(entry.refused.as_micros()),
            expires_in_ms: number(entry.expires_at.since(now).as_millis()),
        });
        AirtimeReport { gateway, sub_band, entries: entries.collect() }
    }

    pub(crate) fn reports(&self, now: Instant) -> Vec<AirtimeReport> {
        let all = self.accounts.keys().map(|id| self.report(now, *id));
        all.filter(|report| !report.entries.is_empty()).collect()
    }

    pub(super) fn uses(&self, now: Instant, gateway: GatewayEui) -> Vec<AirtimeUse> {
        let first = (gateway, DutyCycle { from_hz: 0, to_hz: 0, permille: 0 });
        let accounts = self.accounts.range(first..).take_while(|(id, _)| id.0 == gateway);
        let uses = accounts.map(|((_, sub_band), account)| {
            let assumed = account.current(now).find(|(id, _)| **id == ASSUMED);
            let assumed = assumed.map_or(Duration::ZERO, |(_, entry)| entry.booked);
            AirtimeUse { sub_band: *sub_band, used: account.used(now), assumed }
        });
        uses.filter(|one| !one.used.is_zero()).collect()
    }

    /// The highest share of its limit that any account has used; 1 is all of it.
    pub(super) fn highest_share(&self, now: Instant) -> f64 {
        let share = |((_, sub_band), account): (&AccountId, &Account)| {
            account.used(now).div_duration_f64(sub_band.allowed())
        };
        self.accounts.iter().map(share).fold(0.0, f64::max)
    }
}

fn percent(sub_band: DutyCycle, percent: u32) -> Duration {
    sub_band.allowed() * percent / 100
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 36 s an hour.
    const SUB_BAND: DutyCycle =
        DutyCycle { from_hz: 868_000_000, to_hz: 868_600_000, permille: 10 };
    const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1; 8]);
    const ID: AccountId = (GATEWAY, SUB_BAND);
    const SECOND: Duration = Duration::from_secs(1);

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// Books frames of a second while there is room, and returns their number.
    fn fill(ledger: &mut AirtimeLedger, now: Instant, priority: Priority) -> u32 {
        let mut frames = 0;
        while ledger.has_room(now, ID, SECOND, priority) {
            ledger.book(now, ID, frames, SECOND);
            frames += 1;
        }
        frames
    }

    #[test]
    fn join_accepts_and_answers_find_room_after_the_others() {
        let mut ledger = AirtimeLedger::new(1);
        let priorities =
            [Priority::MacRequests, Priority::Item, Priority::Answer, Priority::JoinAccept];
        assert_eq!(priorities.map(|one| fill(&mut ledger, at(7_200), one)), [18, 9, 5, 2]);
    }

    #[test]
    fn a_quarter_counts_as_used_in_the_first_hour() {
        let mut ledger = AirtimeLedger::new(1);
        assert_eq!(fill(&mut ledger, at(10), Priority::Item), 18);
        assert_eq!(ledger.uses(at(10), GATEWAY)[0].assumed, SECOND * 9);
        assert_eq!(fill(&mut ledger, at(3_600), Priority::Item), 9);
    }

    #[test]
    fn air_time_comes_back_after_an_hour_and_no_sooner() {
        let mut ledger = AirtimeLedger::new(1);
        assert_eq!(fill(&mut ledger, at(7_499), Priority::Item), 27);
        assert_eq!(fill(&mut ledger, at(7_499 + 3_616), Priority::Item), 0);
        assert_eq!(ledger.prune(at(7_499 + 3_621)), [ID]);
        assert_eq!(fill(&mut ledger, at(7_499 + 3_621), Priority::Item), 27);
    }

    #[test]
    fn reports_add_up_once_in_any_order_and_on_any_clock() {
        let (mut one, mut other) = (AirtimeLedger::new(1), AirtimeLedger::new(2));
        one.book(at(7_200), ID, 1, SECOND);
        let earlier = one.report(at(7_200), ID);
        one.book(at(7_201), ID, 2, SECOND * 2);
        one.book(at(7_201), ID, 3, SECOND * 4);
        assert_eq!(one.settle(GATEWAY, 2, true), Some(SUB_BAND));
        assert_eq!(one.settle(GATEWAY, 3, false), None);
        other.book(at(90_000), ID, 1, SECOND * 8);
        for report in [&one.report(at(7_201), ID), &earlier, &one.report(at(7_202), ID)] {
            other.merge(at(90_001), report, Duration::ZERO);
        }
        one.merge(at(7_203), &other.report(at(90_002), ID), Duration::ZERO);
        assert_eq!(one.uses(at(7_203), GATEWAY)[0].used, SECOND * 13);
        assert_eq!(other.uses(at(90_002), GATEWAY)[0].used, SECOND * 13);
    }

    #[test]
    fn a_restored_account_has_aged_and_no_restart_adds_to_it() {
        let mut ledger = AirtimeLedger::new(1);
        ledger.book(at(7_200), ID, 1, SECOND);
        let mut report = ledger.report(at(7_200), ID);
        assert!(!AirtimeLedger::new(2).restore(at(0), &report, SECOND * 4_000));
        for boot in 2..40 {
            ledger = AirtimeLedger::new(boot);
            assert!(ledger.restore(at(0), &report, SECOND * 80));
            report = ledger.report(at(0), ID);
        }
        assert_eq!(ledger.uses(at(0), GATEWAY)[0].used, SECOND);
        assert_eq!(ledger.uses(at(1_000), GATEWAY), []);
    }

    #[test]
    fn what_another_node_has_booked_is_written_to_disk_once() {
        let (mut sender, mut other) = (AirtimeLedger::new(1), AirtimeLedger::new(2));
        sender.book(at(7_200), ID, 1, SECOND);
        let due = [(); 2].map(|()| {
            other.merge(at(7_200), &sender.report(at(7_200), ID), Duration::ZERO);
            other.take_due(ID)
        });
        assert_eq!(due, [true, false]);
    }

    #[test]
    fn an_unknown_time_counts_at_the_limit_up_to_a_quarter() {
        let mut ledger = AirtimeLedger::new(1);
        ledger.book(at(7_200), ID, 1, SECOND);
        ledger.add_unknown_time(at(7_300), GATEWAY, SECOND * 100);
        assert_eq!(ledger.uses(at(7_300), GATEWAY)[0].used, SECOND * 2);
        ledger.add_unknown_time(at(7_300), GATEWAY, SECOND * 3_000);
        assert_eq!(ledger.uses(at(7_300), GATEWAY)[0].used, SECOND * 11);
    }
}
