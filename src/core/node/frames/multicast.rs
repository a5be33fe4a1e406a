//! Sends the queues of multicast groups: one item at a time, through one gateway after the other.
//!
//! The leader does it. It commits a [`Step`] before each turn, so the next leader goes on where it
//! has stopped, and repeats at most the last turn.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now};
use lorawan::{GatewayEui, TxStatus};
use mac::multicast::MulticastKeys;
use mac::{MulticastRequest, MulticastTurn, NotSent, TurnGateway};
use store::multicast::{Coverage, ItemEnd, MulticastCommand, MulticastGroup, NextStep, Step};
use store::{Command, Id};

use crate::context::{Advance, Context, Phase};
use crate::outbox::{Owner, RETRY_AFTER};
use crate::timers::Timer;
use crate::views::state_view;

/// How often a node looks at a group that it cannot serve.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// How long a failing gateway holds the queue back. By then it has found another node, or its path
/// has expired. After that it gets one try for each item.
const GRACE: Duration = Duration::from_secs(75);

/// Pause between two tries of a failing gateway.
const TRY_AGAIN: Duration = Duration::from_secs(5);

/// A failed turn costs about 7 s. With this pause, a gateway without a fix loses 2 % of its time.
const GPS_PAUSE: Duration = Duration::from_secs(300);

/// The members are looked at anew for each item, and after this time.
const COVERAGE_AGE_MAX: Duration = Duration::from_secs(5);

/// The progress of each group that has had items.
#[derive(Debug, Default)]
pub(crate) struct Senders {
    groups: BTreeMap<Id, Sender>,
}

#[derive(Debug, Default)]
struct Sender {
    stage: Stage,
    item: ItemProgress,
    /// Since when each gateway has sent nothing that it should have.
    failing_since: BTreeMap<GatewayEui, Instant>,
    /// When each gateway gets GPS times again, after a turn that has failed or come too late.
    gps_paused_until: BTreeMap<GatewayEui, Instant>,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Waiting,
    Proposed(Option<(GatewayEui, Box<MulticastTurn>)>),
    Sending(GatewayEui, MulticastRequest),
}

/// What only this node knows about the first item.
#[derive(Debug, Default)]
struct ItemProgress {
    f_cnt: u32,
    /// The step that follows this node's last. Another one shows that the queue was changed.
    step: u64,
    coverage: Option<(Instant, Coverage)>,
    /// The gateway that has sent it since the last step.
    sent_by: Option<GatewayEui>,
    /// The last failed try of each gateway, with its answer.
    failures: BTreeMap<GatewayEui, (Instant, Option<TxStatus>)>,
}

enum Choice {
    Turn(GatewayEui, Box<MulticastTurn>),
    Wait(Instant),
    End(ItemEnd),
}

impl Senders {
    /// Looks at the groups that may have changed.
    pub(crate) fn follow(&self, cx: &mut Context, now: Now, advance: Advance<'_>) {
        let changed: Vec<_> = match advance {
            Advance::Entry { applied, .. } => applied.multicast_groups.clone(),
            Advance::Snapshot { .. } => cx.state.multicast_groups().map(|group| group.id).collect(),
        };
        for id in changed {
            if self.groups.get(&id).is_none_or(|sender| matches!(sender.stage, Stage::Waiting)) {
                cx.timers.set(Timer::Multicast(id), now.instant);
            }
        }
    }

    pub(crate) fn handle_timer(&mut self, cx: &mut Context, now: Now, id: Id) {
        let mut sender = self.groups.remove(&id).unwrap_or_default();
        if let Stage::Sending(gateway, request) = core::mem::take(&mut sender.stage) {
            end_turn(cx, now.instant, &mut sender, gateway, request);
        }
        if cx.state.multicast_group(id).is_some() {
            if let Some(at) = Self::serve_group(cx, now, id, &mut sender) {
                cx.timers.set(Timer::Multicast(id), at);
            }
            self.groups.insert(id, sender);
        }
    }

    /// Proposes the step that is due. Returns when to look at the group again, if it waits.
    fn serve_group(cx: &mut Context, now: Now, id: Id, sender: &mut Sender) -> Option<Instant> {
        let group = cx.state.multicast_group(id)?;
        let (f_cnt, item) = cx.state.multicast_queue(id).next()?;
        if !cx.is_leader() || cx.phase == Phase::Starting || cx.halted {
            *sender = Sender::default();
            return Some(now.instant + LOOK_AGAIN);
        }
        let after = group.queue.step;
        if (sender.item.f_cnt, sender.item.step) != (f_cnt, after) {
            sender.item = ItemProgress { f_cnt, step: after, ..ItemProgress::default() };
        }
        let is_expired = item.expires_at.is_some_and(|at| at <= now.wall);
        let (next, turn) = match choose(cx, now, group, item.data.len(), sender) {
            Choice::End(end) => (NextStep::End(end), None),
            Choice::Turn(..) | Choice::Wait(_) if is_expired => {
                (NextStep::End(ItemEnd::Missed("it has expired".into())), None)
            }
            Choice::Turn(..) if item.data.len() > cx.state.multicast_payload_max(group).into() => {
                let why = "it is too long for the dwell time that a member has now";
                (NextStep::End(ItemEnd::Missed(why.into())), None)
            }
            Choice::Turn(gateway, turn) => (NextStep::Turn, Some((gateway, turn))),
            Choice::Wait(until)
                if sender.item.sent_by.is_none() || until < now.instant + LOOK_AGAIN =>
            {
                return Some(until);
            }
            Choice::Wait(_) => (NextStep::Wait, None),
        };
        let step = Step { after, f_cnt, sent_by: sender.item.sent_by, next };
        let command = Command::Multicast(Box::new(MulticastCommand::Step(id, step)));
        cx.propose(Owner::Multicast(id), command);
        sender.stage = Stage::Proposed(turn);
        None
    }

    /// Sends the frame, if the step was a turn and `is_done`.
    pub(crate) fn handle_outcome(&mut self, cx: &mut Context, now: Now, id: Id, is_done: bool) {
        let sender = self.groups.entry(id).or_default();
        let mut deadline = now.instant + RETRY_AFTER;
        if let (Stage::Proposed(turn), true) = (core::mem::take(&mut sender.stage), is_done) {
            (deadline, sender.item.sent_by) = (now.instant, None);
            sender.item.step += 1;
            if let Some((gateway, turn)) = turn {
                let frame = multicast_frame(cx, id, sender.item.f_cnt).ok_or(NotSent::NoKey);
                match frame.and_then(|frame| cx.mac.send_multicast(now, *turn, &frame)) {
                    Ok(request) => {
                        (deadline, sender.stage) =
                            (request.ends_at, Stage::Sending(gateway, request))
                    }
                    Err(why) => {
                        if why == NotSent::TooLate {
                            sender.gps_paused_until.insert(gateway, now.instant + GPS_PAUSE);
                        }
                        cx.metrics.downlinks.count("multicast_failed");
                    }
                }
            }
        }
        cx.timers.set(Timer::Multicast(id), deadline);
    }
}

fn end_turn(
    cx: &mut Context,
    now: Instant,
    sender: &mut Sender,
    gateway: GatewayEui,
    request: MulticastRequest,
) {
    let status = cx.mac.end_multicast(request);
    let is_sent = status == Some(TxStatus::Ok);
    cx.metrics.downlinks.count(if is_sent { "multicast_sent" } else { "multicast_failed" });
    if is_sent {
        sender.item.sent_by = Some(gateway);
        sender.failing_since.remove(&gateway);
    } else if !matches!(
        status,
        Some(
            TxStatus::CollisionPacket
                | TxStatus::CollisionBeacon
                | TxStatus::DutyCycleOverflow
                | TxStatus::QueueFull
        )
    ) {
        sender.item.failures.insert(gateway, (now, status));
        sender.failing_since.entry(gateway).or_insert(now);
        sender.gps_paused_until.insert(gateway, now + GPS_PAUSE);
    }
}

/// Chooses the gateway that sends the first item next.
fn choose(
    cx: &Context,
    time: Now,
    group: &MulticastGroup,
    len: usize,
    sender: &mut Sender,
) -> Choice {
    let now = time.instant;
    let Sender { item, failing_since, gps_paused_until, .. } = sender;
    gps_paused_until.retain(|_, until| *until > now);
    let devices =
        state_view(time, &cx.state, &cx.vault, &cx.gateways, &cx.peers, &cx.local_sessions);
    item.coverage.take_if(|(at, _)| now.since(*at) >= COVERAGE_AGE_MAX);
    let (_, coverage) =
        item.coverage.get_or_insert_with(|| (now, cx.state.multicast_coverage(group)));
    let sent_by: BTreeSet<_> = group.queue.sent_by.iter().copied().chain(item.sent_by).collect();
    let mut candidates = coverage.candidates(&sent_by);
    candidates.sort_by_key(|(gateway, _)| item.failures.contains_key(gateway));
    let free_at = now + cx.mac.time_until(now, group.queue.busy_until);
    let mut missed =
        coverage.unreached.first().map(|(dev_eui, why)| format!("device {dev_eui}: {why}"));
    let mut waits = false;
    let mut is_tried = !sent_by.is_empty();
    let mut soonest: Option<Instant> = None;
    for (gateway, _) in candidates {
        let has_gps_time = coverage.with_gps_time.contains(&gateway);
        let uses_gps_time =
            group.gps_time_scheduling && has_gps_time && !gps_paused_until.contains_key(&gateway);
        let plan = cx.mac.plan_multicast(
            time,
            &devices,
            TurnGateway { gateway, has_gps_time, uses_gps_time },
            (group.mc_addr, &group.channel),
            len,
        );
        if plan.as_ref().is_err_and(|why| *why != NotSent::DutyCycle) {
            failing_since.entry(gateway).or_insert(now);
        }
        let given_up_at = failing_since.get(&gateway).map_or(now, |since| *since) + GRACE;
        match (plan, item.failures.get(&gateway)) {
            (Err(why), _) if why == NotSent::DutyCycle || now < given_up_at => waits = true,
            (Err(why), _) => missed = Some(format!("gateway {gateway}: {why}")),
            (Ok(_), Some(&(at, status))) if at >= given_up_at => {
                let why = mac::FrameOutcome::GatewayRefused { window: 2, status };
                (missed, is_tried) = (Some(format!("{gateway}: {why}")), true);
            }
            (Ok(turn), failure) => {
                let due = turn.due.max(free_at).max(failure.map_or(now, |(at, _)| *at + TRY_AGAIN));
                if due <= now {
                    return Choice::Turn(gateway, Box::new(turn));
                }
                soonest = Some(soonest.map_or(due, |other| other.min(due)));
                // A short wait is better than a gateway that the cover does not need.
                if failure.is_none() && due < now + GRACE {
                    break;
                }
            }
        }
    }
    match soonest {
        Some(due) => Choice::Wait(due),
        None if waits || !is_tried => Choice::Wait(now + LOOK_AGAIN),
        None => Choice::End(missed.map_or(ItemEnd::Sent, ItemEnd::Missed)),
    }
}

fn multicast_frame(cx: &Context, id: Id, f_cnt: u32) -> Option<bytes::Bytes> {
    let group = cx.state.multicast_group(id)?;
    let (_, item) = cx.state.multicast_queue(id).next().filter(|first| first.0 == f_cnt)?;
    let keys = cx.vault.open(&secrets::aad_multicast(id.0), &group.keys)?;
    MulticastKeys::from_bytes(&keys)?.frame(group.mc_addr, f_cnt, item.f_port, &item.data).ok()
}
