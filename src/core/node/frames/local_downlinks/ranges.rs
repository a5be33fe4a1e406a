//! Claims frame counters for the quiet devices that have local downlinks.
//!
//! The node to which a device's gateway is connected claims them, because that node still reaches
//! the device in a partition. It does so at a join, and in a slow round over all devices, which
//! finds revoked ranges and changed profiles.

use clock::{Duration, Instant, Now};
use gateway::PATH_AGE_MAX;
use lorawan::{DevEui, GatewayEui};
use mac::transition::with_ranges_ahead;
use mac::{Devices as _, JoinReply, Owner};
use store::model::Device;
use store::{Command, Reply};

use crate::context::{Advance, Context};
use crate::frames::class_b_c::changes_profile;
use crate::timers::Timer;
use crate::views::state_view;

/// One step of the round looks at so many devices.
const STEP_DEVICES: usize = 512;
const STEP_EVERY: Duration = Duration::from_millis(500);
/// For so long the round leaves a new session to the node that has heard its join-request.
const LEFT_AFTER_JOIN: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct RangeClaims {
    next: DevEui,
}

impl RangeClaims {
    pub(crate) fn handle_timer(&mut self, cx: &mut Context, now: Now) {
        schedule(cx, now.instant);
        if !may_claim(cx) {
            return;
        }
        let step: Vec<_> = cx.state.devices_from(self.next).take(STEP_DEVICES + 1).collect();
        self.next = step.get(STEP_DEVICES).map(|device| device.dev_eui).unwrap_or_default();
        let claimed = step.into_iter().filter(|device| is_to_claim(cx, now, device));
        let claimed: Vec<_> = claimed.map(|device| device.dev_eui).collect();
        if !claimed.is_empty() {
            cx.propose_unawaited(Command::ReserveRanges(cx.node, claimed));
        }
    }
}

pub(crate) fn follow(cx: &mut Context, now: Instant, advance: Advance<'_>) {
    let Advance::Entry { entry, applied } = advance else { return schedule(cx, now) };
    for (proposal, (_, reply)) in entry.proposals.iter().zip(&applied.replies) {
        let command = &proposal.command;
        if matches!(command, Command::PutDeviceProfile(_) | Command::Boot { .. })
            || changes_profile(command)
        {
            schedule(cx, now);
        }
        if let (Command::AcceptJoin(join), Reply::Join(JoinReply::Accepted { .. })) =
            (command, reply)
            && cx.state.has_local_downlinks(join.dev_eui)
            && may_claim(cx)
            && join.receptions.first().is_some_and(|best| has_path(cx, now, best.gateway))
        {
            cx.propose_unawaited(Command::ReserveRanges(cx.node, vec![join.dev_eui]));
        }
    }
}

/// The round goes on while a profile has local downlinks.
fn schedule(cx: &mut Context, now: Instant) {
    if cx.state.uses_local_downlinks() {
        cx.timers.set_by(Timer::RangeClaims, now + STEP_EVERY);
    }
}

fn may_claim(cx: &Context) -> bool {
    let has_booted = cx.state.member(cx.node).is_some_and(|member| member.boot == cx.boot);
    cx.quorum && has_booted && cx.peers.is_serving() && !cx.state.is_in_memory(cx.node)
}

fn has_path(cx: &Context, now: Instant, gateway: GatewayEui) -> bool {
    let own = cx.gateways.known(gateway).and_then(|known| known.path_age(now));
    let other = cx.peers.path(now, gateway).map_or(PATH_AGE_MAX, |(_, age)| age);
    own.is_some_and(|own| own <= other)
}

fn is_to_claim(cx: &Context, now: Now, device: &Device) -> bool {
    let view = state_view(now, &cx.state, &cx.vault, &cx.gateways, &cx.peers, &cx.local_sessions);
    let has_just_joined = device.sessions.pending().is_some()
        && device.last_seen_at.is_some_and(|at| now.wall.since(at) < LEFT_AFTER_JOIN);
    let is_nearest = || match device.heard_by.iter().flatten().next() {
        _ if has_just_joined => false,
        Some(best) => has_path(cx, now.instant, best.gateway),
        None => view.owner(device.dev_eui) == Owner::Local,
    };
    cx.state.has_local_downlinks(device.dev_eui)
        && device.sessions.current_and_pending().any(|one| {
            with_ranges_ahead(one, cx.node) != [one.n_f_cnt_down, one.a_f_cnt_down]
                && one.n_f_cnt_down.range.map_or_else(is_nearest, |range| range.owner == cx.node)
        })
}
