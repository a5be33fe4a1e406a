//! Makes the response to a call from the parts that the nodes have given.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use clock::WallTime;

use node::Answers;
use reports::question::{
    Cursor, HEARD_MAX, MINUTES_MAX, NodeMinute, Part, REPORTS_MAX, Selection, Slice,
};

use super::copies;
use crate::ApiError;
use crate::wire::{
    ClusterWatchItem, ClusterWatchPage, Frame, FramePage, GatewayStats, HeardDevice, List, Traffic,
    TrafficMinute, UnknownDevices, UnknownGateway,
};

/// The parts of all nodes, sorted by their type. A part of the wrong type stays unused.
#[derive(Default)]
pub(crate) struct Gathered {
    /// The names of the members that have not answered, by raft id.
    silent: BTreeMap<u64, String>,
    frames: Vec<(u64, Slice<Frame>)>,
    lines: Vec<(u64, Slice<ClusterWatchItem>)>,
    minutes: Vec<NodeMinute>,
    devices: UnknownDevices,
    gateways: Vec<UnknownGateway>,
    stats: GatewayStats,
}

impl From<Answers> for Gathered {
    fn from(Answers { parts, silent }: Answers) -> Self {
        let mut all = Self { silent, ..Self::default() };
        for (node, part) in parts {
            match part {
                Part::Frames(slice) => all.frames.push((node, slice)),
                Part::Lines(slice) => all.lines.push((node, slice)),
                Part::Traffic(minutes) => all.minutes.extend(minutes),
                Part::UnknownDevices(devices) => {
                    all.devices.join_requests.extend(devices.join_requests);
                    all.devices.refused_joins.extend(devices.refused_joins);
                    all.devices.addresses.extend(devices.addresses);
                }
                Part::UnknownGateways(gateways) => all.gateways.extend(gateways),
                Part::GatewayStats(stats) => {
                    all.stats.reports.extend(stats.reports);
                    all.stats.nodes.extend(stats.nodes);
                    all.stats.failures.extend(stats.failures);
                }
            }
        }
        all
    }
}

impl Gathered {
    fn unreachable(&self) -> Vec<String> {
        self.silent.values().cloned().collect()
    }

    pub(crate) fn frames(self, selection: &Selection) -> FramePage {
        let unreachable = self.unreachable();
        let (mut frames, cursor, missed) =
            items(selection, self.frames, &self.silent, copies::combine);
        frames.reverse();
        FramePage { frames, cursor, missed, unreachable }
    }

    pub(crate) fn frame(self) -> Result<Frame, ApiError> {
        let records = self.frames.into_iter().flat_map(|(_, slice)| slice.items);
        let found = copies::combine(records.collect()).into_iter().next();
        found.ok_or_else(|| no_frame(self.silent.values().next()))
    }

    pub(crate) fn lines(self, selection: &Selection) -> ClusterWatchPage {
        let unreachable = self.unreachable();
        let (lines, cursor, missed) = items(selection, self.lines, &self.silent, |mut lines| {
            lines.sort_by_key(|item| item.line.time);
            lines
        });
        ClusterWatchPage { lines, cursor, missed, unreachable }
    }

    pub(crate) fn traffic(self, now: WallTime) -> Traffic {
        Traffic { minutes: hour(now, &self.minutes), unreachable: self.unreachable() }
    }

    pub(crate) fn unknown_devices(self) -> UnknownDevices {
        UnknownDevices {
            unreachable: self.unreachable(),
            join_requests: devices(self.devices.join_requests),
            refused_joins: devices(self.devices.refused_joins),
            addresses: devices(self.devices.addresses),
        }
    }

    pub(crate) fn unknown_gateways(self) -> List<UnknownGateway> {
        let result = gateways(self.gateways);
        List { total_count: u32::try_from(result.len()).unwrap_or(u32::MAX), result }
    }

    pub(crate) fn gateway_stats(self) -> GatewayStats {
        let unreachable = self.unreachable();
        let GatewayStats { mut reports, mut nodes, mut failures, .. } = self.stats;
        nodes.sort_by_key(|node| Reverse(node.last_seen_at));
        reports.sort_by_key(|report| report.time);
        reports.drain(..reports.len().saturating_sub(REPORTS_MAX));
        failures.sort_by_key(|failure| Reverse(failure.time));
        let is_connected = nodes.iter().any(|node| node.connected_at.is_some());
        failures.retain(|failure| !is_connected || !failure.address.is_empty());
        GatewayStats { reports, nodes, failures, unreachable }
    }
}

fn no_frame(silent: Option<&String>) -> ApiError {
    ApiError::NotFound(match silent {
        Some(node) => format!("only {node} can have this frame, and it does not answer"),
        None => "there is no such frame: a node keeps only its last frames, in memory".to_owned(),
    })
}

/// Returns the items of all nodes, oldest first, the next cursor, and the number of missed items.
///
/// * `order`: makes one list of the nodes' items, oldest first.
fn items<T>(
    selection: &Selection,
    slices: Vec<(u64, Slice<T>)>,
    silent: &BTreeMap<u64, String>,
    order: fn(Vec<T>) -> Vec<T>,
) -> (Vec<T>, String, u64) {
    let mut positions = selection.cursor.0.clone();
    positions.retain(|node, _| silent.contains_key(node));
    let (mut items, mut missed) = (Vec::new(), 0_u64);
    for (node, slice) in slices {
        positions.insert(node, slice.end);
        missed = missed.saturating_add(slice.missed);
        items.extend(slice.items);
    }
    let mut items = order(items);
    // A reader with a cursor must get everything that the new cursor passes.
    if selection.cursor.0.is_empty() {
        items.drain(..items.len().saturating_sub(selection.limit));
    }
    (items, Cursor(positions).to_string(), missed)
}

fn hour(now: WallTime, counted: &[NodeMinute]) -> Vec<TrafficMinute> {
    let minute = |ago| {
        let time = TrafficMinute::start(now, ago);
        let mut sum = TrafficMinute { time, ..TrafficMinute::default() };
        let nodes = || counted.iter().filter(|one| one.counts.time == time);
        nodes().for_each(|one| sum.add_counts(&one.counts));
        sum.refused = sum.refused.saturating_sub(copies::count(nodes().map(|one| &*one.refused)));
        sum.unknown = sum.unknown.saturating_sub(copies::count(nodes().map(|one| &*one.unknown)));
        sum
    };
    (0..MINUTES_MAX).rev().map(minute).collect()
}

/// Makes one entry of all entries about a device. The newest gives verdict and gateway.
fn devices(mut heard: Vec<HeardDevice>) -> Vec<HeardDevice> {
    heard.sort_by_key(|one| Reverse(one.last_seen_at));
    let (mut merged, mut places) = (Vec::<HeardDevice>::new(), BTreeMap::new());
    for one in heard {
        let place = *places.entry((one.dev_eui, one.dev_addr)).or_insert(merged.len());
        match merged.get_mut(place) {
            Some(newest) => {
                // Nodes that have heard a device in the same period have heard the same frames.
                let is_earlier = newest.first_seen_at.since(one.last_seen_at) > copies::APART_MAX;
                newest.frames = if is_earlier {
                    newest.frames + one.frames
                } else {
                    newest.frames.max(one.frames)
                };
                newest.first_seen_at = newest.first_seen_at.min(one.first_seen_at);
            }
            None => merged.push(one),
        }
    }
    merged.truncate(HEARD_MAX);
    merged
}

/// Makes one entry of all entries about a gateway, sorted by EUI. The newest gives the address.
fn gateways(mut heard: Vec<UnknownGateway>) -> Vec<UnknownGateway> {
    heard.sort_by_key(|one| one.last_seen_at);
    let mut merged = BTreeMap::<String, UnknownGateway>::new();
    for mut one in heard {
        if let Some(older) = merged.get(&one.gateway_id) {
            one.datagrams += older.datagrams;
            one.first_seen_at = one.first_seen_at.min(older.first_seen_at);
        }
        merged.insert(one.gateway_id.clone(), one);
    }
    merged.into_values().collect()
}
