//! Decides from which second on a table keeps its rows: by their age, and by its size.
//!
//! A row is *undated* if it was written before the machine's clock was set. Its time says nothing
//! about its age, which therefore counts from when the clock was last set.

use clock::{Duration, WallTime};

use super::clock_steps::{self, Readings};
use super::{Local, ShardState, TableState};
use crate::row::Span;
use crate::table::TableId;

/// Ages grow at most this many times as fast as the monotonic clock. A wall clock that jumps years
/// ahead thus costs hours of the oldest rows, and not all of them.
const AGEING_SPEED_MAX: u64 = 4;
/// The start of 2020. A machine without a clock of its own begins earlier, until NTP sets it.
const PLAUSIBLE_FROM_MS: u64 = 1_577_836_800_000;
/// A clock that has fallen back by more than a day is not set either. It may show the date of the
/// system's image.
const BEHIND_MS_MAX: u64 = 86_400_000;
/// Covers the rows that are written between the last look at such a clock and its step.
const UNDATED_MARGIN_MS: u64 = 3_600_000;

impl TableState {
    pub(crate) fn bytes_max(&self) -> u64 {
        let in_memory = self.kind.is_in_memory().then_some(self.spec.memory_bytes_max);
        self.spec.bytes_max.min(in_memory.unwrap_or(u64::MAX))
    }

    pub(crate) fn oldest_leaf(&self) -> Option<u32> {
        self.shards.iter().filter_map(|shard| shard.leaves.keys().next().copied()).min()
    }

    /// Returns whether the rows of this second are kept.
    pub(crate) fn keeps(&self, time: u32) -> bool {
        time >= if time < self.dated_from { self.undated_floor } else { self.floor }
    }

    /// Returns the first span in which one of this table's shards has rows that are not kept.
    pub(crate) fn expired(&self, shard: &ShardState) -> Option<Span> {
        let below = |from: u32, floor: u32| {
            let (oldest, _) = shard.leaves.range(from..).next()?;
            (*oldest < floor).then(|| Span::seconds(from, floor - 1))
        };
        below(0, self.undated_floor).or_else(|| below(self.dated_from, self.floor))
    }

    /// Returns the oldest leaf, if it may be given up for room and none is on its way out.
    fn spare_leaf(&self, wall: WallTime) -> Option<u32> {
        self.spec.age_max?;
        let current = self.spec.leaf(seconds(millis(wall)));
        self.oldest_leaf().filter(|oldest| self.keeps(*oldest) && *oldest < current)
    }
}

impl Local {
    /// Lets the ages follow the wall clock, `elapsed` after the last call.
    pub(crate) fn advance_ages(&mut self, wall: WallTime, elapsed: Duration) {
        let step = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        self.note_step(millis(wall), step);
        let step = step.saturating_mul(AGEING_SPEED_MAX);
        let earliest = self.record.age_clock_ms.unwrap_or(u64::MAX).min(millis(wall));
        // It does not follow the wall clock back, for it would take long to catch up again.
        self.record.age_clock_ms = Some(match self.record.age_clock_ms {
            Some(at) if at >= PLAUSIBLE_FROM_MS => millis(wall).clamp(at, at.saturating_add(step)),
            Some(_) | None => millis(wall),
        });
        if earliest < PLAUSIBLE_FROM_MS || !self.is_set(millis(wall)) {
            self.record.clock_set_ms = self.record.age_clock_ms;
            let until = earliest.saturating_add(UNDATED_MARGIN_MS);
            self.record.undated_until_ms = self.record.undated_until_ms.max(Some(until));
        }
    }

    fn note_step(&mut self, wall_ms: u64, elapsed_ms: u64) {
        let mut readings = self.readings.unwrap_or(Readings::new(wall_ms));
        if !self.is_set(readings.last) {
            // The rows so far are undated.
            self.record.wall_set_ms = Some(wall_ms);
            readings = Readings::new(wall_ms);
        } else if let Some(step) = readings.advance(wall_ms, elapsed_ms) {
            clock_steps::remember(self.record.clock_steps.get_or_insert_default(), step);
        }
        self.readings = Some(readings);
    }

    fn is_set(&self, wall_ms: u64) -> bool {
        let behind = self.record.age_clock_ms.unwrap_or(0).saturating_sub(wall_ms);
        wall_ms >= PLAUSIBLE_FROM_MS && behind <= BEHIND_MS_MAX
    }

    /// Sets the floor of each table. Returns the tables whose floor has sunk.
    pub(crate) fn update_floors(&mut self, wall: WallTime) -> Vec<TableId> {
        let aged_to = seconds(self.record.age_clock_ms.unwrap_or(0).min(millis(wall)));
        // As long as the clock is not set, it measures the age of its own rows. Otherwise
        // nothing would expire on a machine that never gets the time.
        let clock_set = self.record.clock_set_ms.filter(|_| millis(wall) >= PLAUSIBLE_FROM_MS);
        let undated_until = self.record.undated_until_ms.filter(|_| self.is_set(millis(wall)));
        let undated_until = undated_until.unwrap_or(0).max(PLAUSIBLE_FROM_MS);
        let undated_age = clock_set.map(|at| aged_to.saturating_sub(seconds(at)));
        // The ages catch up with the time without power, which undated rows have not been through.
        let since_set = self.record.wall_set_ms.and_then(|at| millis(wall).checked_sub(at));
        let undated_age = undated_age.map(|age| age.min(since_set.map_or(age, seconds)));
        let mut sunk = Vec::new();
        for (id, table) in &mut self.tables {
            let before = (table.record.cut_before, table.record.bytes_max);
            if table.bytes_max() > table.record.bytes_max {
                table.record.cut_before = 0;
            }
            table.record.bytes_max = table.bytes_max();
            if let Some(oldest) = table.spare_leaf(wall).filter(|_| table.bytes > table.bytes_max())
            {
                table.record.cut_before = oldest + table.spec.leaf_secs;
            }
            table.record.cut_before = table.record.cut_before.min(seconds(millis(wall)));
            if before != (table.record.cut_before, table.record.bytes_max) {
                self.changed_tables.insert(*id);
            }
            let Some(age_max) = table.spec.age_max else { continue };
            let age_max = u32::try_from(age_max.as_secs()).unwrap_or(u32::MAX);
            let steps = self.record.clock_steps.iter().flatten();
            let kept =
                steps.filter_map(|one| one.keeps_from(millis(wall), u64::from(age_max) * 1_000));
            let floor = kept.map(seconds).fold(aged_to.saturating_sub(age_max), u32::min);
            let floor = table.spec.leaf(floor.max(table.record.cut_before));
            sunk.extend((floor < table.floor).then_some(*id));
            table.floor = floor;
            table.dated_from =
                table.spec.leaf(seconds(undated_until)).saturating_add(table.spec.leaf_secs);
            table.undated_floor = match undated_age {
                Some(age) if age < age_max => table.spec.leaf(table.record.cut_before),
                Some(_) | None => floor,
            };
        }
        sunk
    }

    /// Gives up the oldest leaf of the largest table that makes room, if there is one.
    pub(crate) fn cut_largest(&mut self, wall: WallTime) -> bool {
        let tables = self.tables.values_mut().filter(|one| one.spec.makes_room);
        let spare = tables.filter_map(|one| Some((one.spare_leaf(wall)?, one)));
        let Some((oldest, table)) = spare.max_by_key(|(_, table)| table.bytes) else {
            return false;
        };
        table.record.cut_before = oldest + table.spec.leaf_secs;
        table.floor = table.floor.max(table.record.cut_before);
        table.undated_floor = table.record.cut_before;
        self.changed_tables.insert(table.spec.id);
        true
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.tables.values().map(|table| table.bytes).sum()
    }
}

pub(super) fn millis(wall: WallTime) -> u64 {
    u64::try_from(wall.unix_micros() / 1_000).unwrap_or(0)
}

pub(super) fn seconds(millis: u64) -> u32 {
    u32::try_from(millis / 1_000).unwrap_or(u32::MAX)
}
