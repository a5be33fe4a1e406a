//! Observes local queues, and the ranges that the log reserves ahead for them.

use lorawan::{DevAddr, DevEui, FCntKind};
use mac::{FCntRange, LocalQueue, LocalState};
use store::{Command, State};

use crate::marks::Mark;
use crate::oracle::{DeviceFact, Fact};
use crate::sometimes;
use crate::world::record::Record;

/// Returns the ranges that a command may have filled up. No reply names them.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others reserve nothing")]
pub(super) fn ranges_ahead(
    command: &Command,
    state: &State,
) -> Vec<(DevEui, DevAddr, FCntKind, FCntRange)> {
    let devices = match command {
        Command::AcceptUplink(uplink) => std::slice::from_ref(&uplink.dev_eui),
        Command::PlanDownlink(plan) => std::slice::from_ref(&plan.dev_eui),
        Command::AcceptLocalQueue(queue) => std::slice::from_ref(&queue.dev_eui),
        Command::ReserveRanges(_, devices) => devices.as_slice(),
        _ => return Vec::new(),
    };
    let mut all = Vec::new();
    for &dev_eui in devices.iter().filter(|one| state.has_local_downlinks(**one)) {
        let Some(device) = state.device(dev_eui) else { continue };
        for session in device.sessions.current_and_pending() {
            let (n, a) = (session.n_f_cnt_down.range, session.a_f_cnt_down.range);
            for (kind, range) in [(FCntKind::Network, n), (FCntKind::Application, a)] {
                all.extend(range.map(|range| (dev_eui, session.dev_addr, kind, range)));
            }
        }
    }
    all
}

pub(super) fn written_queue(node: &str, record: &Record, queue: Box<LocalQueue>) {
    let states: Vec<_> = queue.items.iter().map(|item| item.state).collect();
    sometimes!(record, Mark::LocalItemSent, states.contains(&LocalState::InFlight));
    sometimes!(record, Mark::LocalItemAcked, states.contains(&LocalState::Acknowledged));
    let (device, verb) = (queue.dev_eui, if queue.is_frozen { "freezes" } else { "keeps" });
    let fact = Fact::Device(device, DeviceFact::QueueBuffered(node.to_owned(), queue));
    record.fact(node, &format!("{verb} downlinks of {device}: {states:?}"), fact);
}
