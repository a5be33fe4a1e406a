//! Asks for the records of frames, the traffic and the figures of the members (invariant S27).

use api::wire::{Frame, FramePage, FrameResult, MemberContact};
use api::{FrameFilter, Operation, Outcome, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reports::question::ITEMS_MAX;

use super::Admin;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{AdminStep, Fact, FrameRecord, Gathered, GatheredContent, UplinkId};

/// Probability that a reader of records drops its cursor, as a page does when it is loaded again.
const RELOADS: f64 = 0.05;

/// A reader of the records of frames. Like the stream of frames, it passes each cursor on.
#[derive(Default)]
pub(super) struct Reader {
    name: String,
    cursor: String,
}

impl Reader {
    fn take(&mut self, page: FramePage) -> (Vec<String>, GatheredContent) {
        let FramePage { frames, cursor, missed, unreachable } = page;
        self.cursor = cursor;
        let is_cut = missed > 0 || frames.len() >= ITEMS_MAX;
        let records = frames.iter().flat_map(records_of).collect();
        (unreachable, GatheredContent::Frames { reader: self.name.clone(), records, is_cut })
    }

    /// Returns the members that a response names as unreachable, and the rest of it.
    fn read(&mut self, outcome: Outcome) -> Option<(Vec<String>, GatheredContent)> {
        if let Outcome::Frames(page) = outcome {
            Some(self.take(page))
        } else if let Outcome::Traffic(traffic) = outcome {
            let uplinks = traffic.minutes.iter().map(|minute| minute.uplinks).sum();
            Some((traffic.unreachable, GatheredContent::Traffic(uplinks)))
        } else if let Outcome::Members(cluster) = outcome {
            // A node that joins knows no cluster until it gets the log.
            if cluster.cluster_name.is_empty() && cluster.members.is_empty() {
                return None;
            }
            let members = cluster.members.into_iter();
            let silent = members.filter(|one| one.contact != MemberContact::Answered);
            Some((silent.map(|one| one.info.name).collect(), GatheredContent::Members))
        } else {
            None
        }
    }
}

impl Admin {
    pub(super) async fn gather(&mut self, reader: &mut Reader) {
        if self.rng.chance(RELOADS) || reader.name.is_empty() {
            *reader = Reader { name: self.round_name(), cursor: String::new() };
        }
        let (cursor, limit) = (reader.cursor.clone(), Some(ITEMS_MAX as u64));
        let filter = FrameFilter { cursor, limit, ..FrameFilter::default() };
        let (what, operation): (&str, Operation) = match self.rng.below(4) {
            0 => ("members", ops::ListMembers.into()),
            1 => ("traffic", ops::GetTraffic(String::new()).into()),
            _ => ("frames", ops::ListFrames(filter).into()),
        };
        let (target, since) = (self.target(), virtual_now());
        let reply = target.call(operation).await;
        let outcome = self.outcome("S27", &reply);
        let (missing, content) = reply.ok().and_then(|outcome| reader.read(outcome)).unzip();
        if let Some(missing) = &missing {
            let mark = if missing.is_empty() { Mark::GatheredWhole } else { Mark::MemberMissing };
            self.record.hit(mark);
        }
        let unreachable = missing.iter().flatten().map(|name| short(name)).collect();
        let node = target.machine.name().to_owned();
        let call = Gathered { node, since, unreachable, content };
        let text = format!("{what} from {}: {outcome:?} without {:?}", call.node, call.unreachable);
        self.record.fact(&self.name, &text, Fact::Admin(AdminStep::Gathered(call)));
    }
}

/// Returns the name of a node without its `@host`.
fn short(name: &str) -> String {
    name.split('@').next().unwrap_or_default().to_owned()
}

/// Returns the records of a frame. It has several if several nodes have refused it.
fn records_of(frame: &Frame) -> Vec<FrameRecord> {
    let uplink = || {
        let payload = STANDARD.decode(frame.data.as_ref()?).ok()?.into();
        Some(UplinkId { device: frame.dev_eui?, f_cnt: frame.f_cnt?, payload })
    };
    let accepted = uplink().filter(|_| frame.outcome == FrameResult::Accepted);
    let record = |id: &str| {
        let node = id.split('-').next().and_then(|number| number.parse().ok());
        let node = node.expect("the ID of a record begins with a raft id");
        FrameRecord { id: id.to_owned(), node, accepted: accepted.clone() }
    };
    frame.id.split('.').map(record).collect()
}
