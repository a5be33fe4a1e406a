//! The tables, and their bounds.

use clock::{Duration, WallTime};
use eventual_store::{CopyKind, Table, TableId};

use crate::resolution::{Resolution, seconds};

/// Operators' notes on devices and gateways.
pub const NOTES: TableId = 0;
/// Acknowledgements of alerts.
pub const ACKNOWLEDGEMENTS: TableId = 1;
/// The audit log, without its downlinks and refusals.
pub const AUDIT: TableId = 2;
/// The downlinks and refusals of the audit log.
pub const AUDIT_FREQUENT: TableId = 3;
/// Both tables of the audit log.
pub const AUDITS: [TableId; 2] = [AUDIT, AUDIT_FREQUENT];
/// Frames, and what else the event log says about devices.
pub const FRAMES: TableId = DEVICES.0;
/// Sums by device. Its minutes are not stored: they are computed from [`FRAMES`].
pub const DEVICES: Family = Family(4);
/// Sums by gateway.
pub const GATEWAYS: Family = Family(8);
/// Sums by node.
pub const NODES: Family = Family(12);
/// Sums by tenant, and of the whole cluster.
pub const TRAFFIC: Family = Family(16);

pub(crate) const FAMILIES: [Family; 4] = [DEVICES, GATEWAYS, NODES, TRAFFIC];
const NAMES: [[&str; 4]; 4] = [
    ["frames", "device_hours", "device_days", "device_months"],
    ["gateway_minutes", "gateway_hours", "gateway_days", "gateway_months"],
    ["node_minutes", "node_hours", "node_days", "node_months"],
    ["traffic_minutes", "traffic_hours", "traffic_days", "traffic_months"],
];
const GIB: u64 = 1 << 30;
const MINUTES_AGE: Duration = days(2);
const HOURS_AGE: Duration = days(8);
/// A row is summed within this time.
const SUMMED_WITHIN: Duration = Duration::from_hours(1);

/// Four tables with the same sums by minute, hour, day and month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Family(TableId);

impl Family {
    /// Returns the table of one resolution.
    pub const fn table(self, resolution: Resolution) -> TableId {
        self.0 + resolution as u8
    }

    /// Returns all four, finest first.
    pub fn tables(self) -> [TableId; 4] {
        Resolution::ALL.map(|resolution| self.table(resolution))
    }
}

/// What a node can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long frames are kept. Below two hours, hours would be summed from too few of them.
    pub frames_age: Duration,
    /// How many bytes of frames one member keeps.
    pub frames_bytes: u64,
    /// How many bytes one member keeps of each table of sums.
    pub sums_bytes: u64,
    /// How many bytes one member keeps of each table that it has in memory.
    pub memory_bytes: u64,
    /// The partitions of the largest tables. It is part of the formats: only a simulation lowers
    /// it.
    pub partitions: u8,
}

impl Default for Settings {
    /// Has room for a week of 200 frames a second on one node.
    fn default() -> Self {
        Self {
            frames_age: days(7),
            frames_bytes: 16 * GIB,
            sums_bytes: 8 * GIB,
            memory_bytes: GIB / 4,
            partitions: 64,
        }
    }
}

const fn days(days: u64) -> Duration {
    Duration::from_hours(24 * days)
}

/// Returns the finest sums that can take what comes so late. They must still have the whole period
/// around it, or the new sum of that period would lack something.
pub(crate) fn finest_whole(late_by: Duration) -> Resolution {
    if late_by + Duration::from_hours(1) + SUMMED_WITHIN < MINUTES_AGE {
        Resolution::Minute
    } else if late_by + days(1) + SUMMED_WITHIN < HOURS_AGE {
        Resolution::Hour
    } else {
        Resolution::Day
    }
}

/// Returns [`crate::Frame::summed_in`] for an uplink of `time` that the log has taken at `logged`.
pub fn summed_in(time: WallTime, logged: WallTime) -> Option<Resolution> {
    let is_hour_over = seconds(logged) > Resolution::Hour.end(seconds(time));
    is_hour_over.then(|| finest_whole(logged.since(time)).max(Resolution::Hour))
}

/// Returns all tables.
pub fn all(settings: &Settings) -> Vec<Table> {
    let notes = Table {
        id: NOTES,
        name: "notes",
        partitions: settings.partitions.min(16),
        leaf_secs: 86_400,
        default_copy: CopyKind::Disc,
        age_max: None,
        bytes_max: GIB / 16,
        memory_bytes_max: settings.memory_bytes,
        makes_room: false,
    };
    let age_max = Some(days(400));
    let mut all =
        vec![notes, Table { id: ACKNOWLEDGEMENTS, name: "acknowledgements", age_max, ..notes }];
    for ((family, names), partitions) in FAMILIES.into_iter().zip(NAMES).zip([64, 16, 4, 4]) {
        for (resolution, name) in Resolution::ALL.into_iter().zip(names) {
            // A leaf lies within one period of the next resolution.
            let (leaf_secs, age_max, bytes_max) = match resolution {
                Resolution::Minute if family == DEVICES => {
                    (300, settings.frames_age, settings.frames_bytes)
                }
                Resolution::Minute => (600, MINUTES_AGE, settings.sums_bytes),
                Resolution::Hour => (3_600, HOURS_AGE, settings.sums_bytes),
                Resolution::Day => (86_400, days(400), settings.sums_bytes),
                Resolution::Month => (86_400, days(3_660), settings.sums_bytes),
            };
            all.push(Table {
                id: family.table(resolution),
                name,
                partitions: settings.partitions.min(partitions),
                leaf_secs,
                default_copy: CopyKind::DiscOnly,
                age_max: Some(age_max),
                bytes_max,
                memory_bytes_max: settings.memory_bytes,
                makes_room: family.table(resolution) == FRAMES,
            });
        }
    }
    let audit = Table {
        partitions: 1,
        leaf_secs: 3_600,
        default_copy: CopyKind::DiscOnly,
        age_max,
        bytes_max: 2 * GIB,
        ..notes
    };
    all.push(Table { id: AUDIT, name: "audit", ..audit });
    all.push(Table { id: AUDIT_FREQUENT, name: "audit_frequent", ..audit });
    all
}
