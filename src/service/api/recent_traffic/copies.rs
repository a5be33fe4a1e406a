//! Recognises a frame that several nodes have received and refused. Such a frame has no owner that
//! collects its copies, so each node has its own record and count of it.

use core::cmp::Ordering;
use std::collections::BTreeMap;

use clock::Duration;

use crate::wire::{Frame, FrameReception, FrameResult};

/// Copies of one transmission reach the nodes within this time. A device repeats a frame only
/// after its second receive window, which opens after 2 s.
pub(super) const APART_MAX: Duration = Duration::from_secs(1);
/// Maximum number of receptions of one frame.
const RECEPTIONS_MAX: usize = 32;

/// Makes one frame of the records that different nodes have of one transmission. Its ID joins
/// theirs. Returns the frames oldest first.
pub(super) fn combine(mut records: Vec<Frame>) -> Vec<Frame> {
    records.sort_by(|one, other| (one.time, &one.id).cmp(&(other.time, &other.id)));
    let mut frames = Vec::<Frame>::with_capacity(records.len());
    // By bytes and verdict: the place of the last such frame, and the nodes whose records it has.
    let mut last = BTreeMap::<(String, String), (usize, Vec<String>)>::new();
    for record in records {
        let is_refused = matches!(record.outcome, FrameResult::Refused | FrameResult::Unknown);
        if !is_refused || record.phy_payload.is_empty() {
            frames.push(record);
            continue;
        }
        let key = (record.phy_payload.clone(), record.reason.clone());
        if let Some((place, nodes)) = last.get_mut(&key)
            && record.time.since(frames[*place].time) <= APART_MAX
            && !nodes.contains(&record.node)
        {
            nodes.push(record.node.clone());
            add_copy(&mut frames[*place], record);
        } else {
            last.insert(key, (frames.len(), vec![record.node.clone()]));
            frames.push(record);
        }
    }
    frames
}

fn add_copy(frame: &mut Frame, copy: Frame) {
    let later_ms = u32::try_from(copy.time.since(frame.time).as_millis()).unwrap_or(u32::MAX);
    frame.id = format!("{}.{}", frame.id, copy.id);
    frame.receptions.extend(copy.receptions.into_iter().map(|reception| FrameReception {
        after_ms: reception.after_ms.saturating_add(later_ms),
        ..reception
    }));
    // Below the noise the RSSI is that of the noise, and the signal is weaker by the SNR.
    let strength = |one: &FrameReception| {
        one.rssi.map(|rssi| f64::from(rssi) + one.snr.unwrap_or(0.0).min(0.0))
    };
    let best_first = |one: &FrameReception, other: &FrameReception| {
        strength(other).partial_cmp(&strength(one)).unwrap_or(Ordering::Equal)
    };
    frame.receptions.sort_by(best_first);
    frame.receptions.truncate(RECEPTIONS_MAX);
    frame.gateway_id = frame.receptions.first().map(|best| best.gateway_id).or(frame.gateway_id);
}

/// Returns how many of the nodes' digests are copies. A digest that one node has several times is
/// a frame that the device has repeated, so the node that has it most often says how often.
pub(super) fn count<'a>(nodes: impl Iterator<Item = &'a [u32]>) -> u64 {
    let (mut all, mut sent) = (0, BTreeMap::<u32, u64>::new());
    for digests in nodes {
        let mut seen = BTreeMap::<u32, u64>::new();
        for digest in digests {
            let (here, most) = (seen.entry(*digest).or_default(), sent.entry(*digest).or_default());
            *here += 1;
            *most = (*most).max(*here);
            all += 1;
        }
    }
    all - sent.values().sum::<u64>()
}

#[cfg(test)]
mod tests {
    use clock::WallTime;

    use super::*;

    fn record(node: u8, millis: i64, rssi: i32) -> Frame {
        Frame {
            id: format!("{node}-1-{millis}"),
            time: WallTime::from_unix_micros(millis * 1_000),
            node: format!("n{node}"),
            phy_payload: "QAc=".to_owned(),
            receptions: vec![FrameReception { rssi: Some(rssi), ..FrameReception::default() }],
            ..Frame::default()
        }
    }

    #[test]
    fn records_of_other_nodes_are_copies_and_a_retransmission_is_not() {
        let frames = combine(vec![record(1, 0, -90), record(2, 3_000, -70), record(2, 40, -60)]);
        let ids: Vec<_> = frames.iter().map(|frame| frame.id.as_str()).collect();
        assert_eq!(ids, ["1-1-0.2-1-40", "2-1-3000"]);
        let heard: Vec<_> =
            frames[0].receptions.iter().map(|one| (one.rssi, one.after_ms)).collect();
        assert_eq!(heard, [(Some(-60), 40), (Some(-90), 0)]);
        assert_eq!(combine(vec![record(1, 0, -90), record(1, 500, -90)]).len(), 2);
    }

    #[test]
    fn a_digest_counts_as_often_as_one_node_has_it() {
        assert_eq!(count([&[7, 7, 8][..], &[7, 9], &[7, 8]].into_iter()), 3);
        assert_eq!(count([&[7, 7][..]].into_iter()), 0);
    }
}
