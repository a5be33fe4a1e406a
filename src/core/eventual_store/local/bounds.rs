//! Decides from which second on a table keeps its rows: by their age, and by its size.

use clock::{Duration, WallTime};

use super::{Local, TableState};
use crate::table::TableId;

/// Ages grow at most this many times as fast as the monotonic clock. A wall clock that jumps years
/// ahead thus costs hours of the oldest rows, and not all of them.
const AGEING_SPEED_MAX: u64 = 4;
/// The start of 2020. A machine without a clock of its own begins earlier, until NTP sets it.
const PLAUSIBLE_FROM_MS: u64 = 1_577_836_800_000;

impl TableState {
    pub(crate) fn bytes_max(&self) -> u64 {
        let in_memory = self.kind.is_in_memory().then_some(self.spec.memory_bytes_max);
        self.spec.bytes_max.min(in_memory.unwrap_or(u64::MAX))
    }

    pub(crate) fn oldest_leaf(&self) -> Option<u32> {
        self.shards.iter().filter_map(|shard| shard.leaves.keys().next().copied()).min()
    }

    /// Returns the oldest leaf, if it may be given up for room and none is on its way out.
    fn spare_leaf(&self, wall: WallTime) -> Option<u32> {
        self.spec.age_max?;
        let spare = self.floor..self.spec.leaf(seconds(millis(wall)));
        self.oldest_leaf().filter(|oldest| spare.contains(oldest))
    }
}

impl Local {
    /// Lets the ages follow the wall clock, `elapsed` after the last call.
    pub(crate) fn advance_ages(&mut self, wall: WallTime, elapsed: Duration) {
        let step = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        let step = step.saturating_mul(AGEING_SPEED_MAX);
        // It does not follow the wall clock back, for it would take long to catch up again.
        self.record.age_clock_ms = Some(match self.record.age_clock_ms {
            Some(at) if at >= PLAUSIBLE_FROM_MS => millis(wall).clamp(at, at.saturating_add(step)),
            Some(_) | None => millis(wall),
        });
    }

    /// Sets the floor of each table. Returns the tables whose floor has sunk.
    pub(crate) fn update_floors(&mut self, wall: WallTime) -> Vec<TableId> {
        let aged_to = seconds(self.record.age_clock_ms.unwrap_or(0).min(millis(wall)));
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
            let floor = aged_to.saturating_sub(age_max).max(table.record.cut_before);
            let floor = table.spec.leaf(floor);
            sunk.extend((floor < table.floor).then_some(*id));
            table.floor = floor;
        }
        sunk
    }

    /// Gives up the oldest leaf of the largest table. Returns whether there was one to give up.
    pub(crate) fn cut_largest(&mut self, wall: WallTime) -> bool {
        let spare = self.tables.values_mut().filter_map(|one| Some((one.spare_leaf(wall)?, one)));
        let Some((oldest, table)) = spare.max_by_key(|(_, table)| table.bytes) else {
            return false;
        };
        table.record.cut_before = oldest + table.spec.leaf_secs;
        table.floor = table.record.cut_before;
        self.changed_tables.insert(table.spec.id);
        true
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.tables.values().map(|table| table.bytes).sum()
    }
}

fn millis(wall: WallTime) -> u64 {
    u64::try_from(wall.unix_micros() / 1_000).unwrap_or(0)
}

fn seconds(millis: u64) -> u32 {
    u32::try_from(millis / 1_000).unwrap_or(u32::MAX)
}
