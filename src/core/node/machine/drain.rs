//! Gracefully takes a node out of service (*drains* it), without losing anything that the node has
//! acknowledged.
//!
//! A node goes out of service either at an operator's request or before its process exits. As soon
//! as a drain begins, the node tells load balancers and the other nodes that it is out of service.
//! A graceful shutdown has three steps:
//!
//! 1. `DrainStep::MovingGateways`: the draining node waits until its gateways have connected to
//!    other nodes. A gateway is considered connected to another node as soon as that node receives
//!    a PULL_DATA from it. While waiting, the draining node keeps accepting uplinks from its
//!    gateways. It also keeps relaying downlinks to its gateways, including downlinks from other
//!    nodes. If no other node is available to take over the gateways, the draining node does not
//!    wait for them to move. It always waits for the frames in its inbox.
//! 2. `DrainStep::Finishing`: the node finishes processing its pending uplinks. It no longer
//!    accepts uplinks from gateways or acknowledges gateway packets. The node waits until every
//!    uplink that it has accepted is committed and any resulting downlink is sent. What a
//!    gateway's connection still brings is kept as a late uplink. Datagrams go to the inbox.
//! 3. `DrainStep::Disconnecting`: as the last step of the shutdown, the node disconnects its MQTT
//!    clients and stations. If another node can take them immediately, the draining node
//!    disconnects them in an earlier step.
//!
//! Each shutdown step has a time limit, because a node without a quorum would otherwise wait
//! forever for its uplinks to be committed. An operator can also take a node out of service without
//! shutting it down. The node then stays in `DrainStep::MovingGateways` until the operator puts it
//! back into service.

use broker::BrokerView;
use clock::{Duration, Instant, Now};
use gateway::{Acknowledging, KnownGateway};
use lorawan::GatewayEui;
use planted_bugs::Bug;

use super::Node;
use crate::context::Phase;
use crate::effect::Effect;
use crate::input::Load;
use crate::timers::Timer;

/// Time limit for the gateways to switch to another node. A load balancer needs a few seconds to
/// notice that a node is out of service. A packet forwarder sends a PULL_DATA every 5 to 10 s.
const MOVING_MAX: Duration = Duration::from_secs(15);
/// The assumed time until load balancers notice that this node is out of service. A load balancer
/// checks a node's health only every few seconds, and keeps forwarding gateway traffic to the node
/// until a check fails.
const BALANCER_NOTICES: Duration = Duration::from_secs(5);
/// The maximum time that a node spends committing its remaining uplinks and sending their downlinks
/// before it shuts down.
const FINISHING_MAX: Duration = Duration::from_secs(5);
/// Time limit during shutdown for flushing the remaining output to MQTT clients.
const DISCONNECTING_MAX: Duration = Duration::from_secs(3);
/// How long a draining node waits for an MQTT client's in-flight messages to be acknowledged before
/// it disconnects the client.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(1);
/// A gateway that has sent no PULL_DATA for this long is probably switched off.
const GATEWAY_SILENT: Duration = Duration::from_secs(30);
/// How often a draining node checks whether its gateways have switched to another node.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// How often a node that is shutting down checks its progress during `DrainStep::Finishing` and
/// `DrainStep::Disconnecting`.
const CHECK_OFTEN: Duration = Duration::from_millis(20);

/// A step in draining a node. The module documentation describes the steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DrainStep {
    MovingGateways,
    Finishing,
    Disconnecting,
    Done,
}

/// Tracks the progress of taking a node out of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Drain {
    step: DrainStep,
    /// Whether the process exits when the drain is complete.
    ends: bool,
    /// Whether the node starts again by itself when the drain is complete.
    restarts: bool,
    /// Time at which the node was taken out of service.
    began: Instant,
    /// Time at which the node entered its current `DrainStep`.
    since: Instant,
    /// Time at which the node began to disconnect its MQTT clients.
    disconnecting_since: Option<Instant>,
}

impl Drain {
    /// Creates the state for a node that begins to drain at `now`.
    ///
    /// * `has_served`: whether the node was in service when the drain began. A node that was not
    ///   serving has no gateways to wait for, so it skips `DrainStep::MovingGateways`.
    const fn new(now: Instant, has_served: bool) -> Self {
        let step = if has_served { DrainStep::MovingGateways } else { DrainStep::Finishing };
        Self {
            step,
            ends: false,
            restarts: false,
            began: now,
            since: now,
            disconnecting_since: None,
        }
    }

    /// Returns whether the draining node still accepts uplinks directly from gateways.
    pub(crate) fn takes_frames(&self) -> bool {
        self.step == DrainStep::MovingGateways
    }

    /// Returns whether the draining node still accepts uplinks that are forwarded by other nodes.
    /// The other nodes stop forwarding new uplinks when they learn that this node is going out of
    /// service.
    pub(crate) fn takes_forwarded_frames(&self) -> bool {
        self.step != DrainStep::Done
    }

    /// Returns whether the time for committing frames is over.
    pub(crate) const fn has_finished_frames(&self) -> bool {
        matches!(self.step, DrainStep::Disconnecting | DrainStep::Done)
    }

    /// Returns whether the node is shutting down, rather than just being taken out of service.
    pub(crate) const fn is_end(&self) -> bool {
        self.ends
    }

    /// Advances the graceful shutdown to its next step, if the current step is complete or has
    /// timed out.
    ///
    /// * `is_blocked`: true if the shutdown is being held up by unfinished work, such as an
    ///   uncommitted uplink.
    /// * Returns the `DrainStep` that the node has just entered, or `None` if the node stays in its
    ///   current step.
    fn advance(&mut self, now: Instant, is_blocked: bool) -> Option<DrainStep> {
        let (next, limit) = match self.step {
            DrainStep::MovingGateways if self.ends => (DrainStep::Finishing, MOVING_MAX),
            DrainStep::Finishing => (DrainStep::Disconnecting, FINISHING_MAX),
            DrainStep::Disconnecting => (DrainStep::Done, DISCONNECTING_MAX),
            DrainStep::MovingGateways | DrainStep::Done => return None,
        };
        if is_blocked && now.since(self.since) < limit {
            return None;
        }
        (self.step, self.since) = (next, now);
        Some(next)
    }

    /// Decides whether the draining node should disconnect its MQTT clients now.
    ///
    /// * `elsewhere`: true if the clients can reconnect to another node.
    /// * Returns `Some(true)` to disconnect all clients, or `Some(false)` to disconnect only the
    ///   clients that have no messages in flight. Returns `None` if no client should be
    ///   disconnected yet.
    fn should_disconnect(&mut self, now: Instant, elsewhere: bool) -> Option<bool> {
        if !elsewhere && self.step != DrainStep::Disconnecting {
            return None;
        }
        let since = *self.disconnecting_since.get_or_insert(now);
        Some(now.since(since) >= IN_FLIGHT_MAX)
    }
}

impl Node {
    /// Begins to take this node out of service gracefully.
    ///
    /// * `ends`: whether the process exits when the drain is complete. The node emits
    ///   [`Effect::Drained`] when it is safe for the process to exit.
    pub(super) fn drain(&mut self, now: Now, ends: bool) {
        let mut drain = match self.cx.phase {
            Phase::Draining(drain) => drain,
            Phase::Starting | Phase::Serving => {
                let has_served = self.cx.phase == Phase::Serving && !self.cx.halted;
                tracing::info!("this node drains: it takes over nothing new");
                self.cx.peers.set_serving(false);
                let frames =
                    if has_served { Acknowledging::Frames } else { Acknowledging::Nothing };
                self.cx.gateways.set_acknowledging(frames);
                Drain::new(now.instant, has_served)
            }
        };
        drain.ends |= ends;
        // A request to stop wins over a pending restart.
        drain.restarts &= !ends;
        if drain.step == DrainStep::Done {
            self.cx.effects.push_back(Effect::Drained);
        }
        self.cx.phase = Phase::Draining(drain);
        self.continue_drain(now);
    }

    /// Drains this node as for a shutdown, and then emits [`Effect::Restart`].
    pub(super) fn drain_and_restart(&mut self, now: Now) {
        self.drain(now, false);
        let Phase::Draining(drain) = &mut self.cx.phase else { return };
        (drain.ends, drain.restarts) = (true, true);
        if planted_bugs::planted(Bug::RestartUndrained) {
            drain.step = DrainStep::Done;
            self.cx.effects.push_back(Effect::Restart);
        }
    }

    /// Stops taking frames at once, and buffers those that are not committed yet. This is for a
    /// node that must restart without a drain, because it changes its cluster.
    pub(super) fn buffer_frames(&mut self, now: Now) {
        if !matches!(self.cx.phase, Phase::Draining(Drain { step: DrainStep::Done, .. })) {
            self.cx.halt(now, true);
            self.cx.mac.buffer_uncommitted(now);
            self.cx.inbox.flush();
        }
    }

    /// Cancels a drain that an operator requested, and puts the node back into service. Does
    /// nothing if the node is draining in order to shut down.
    pub(super) fn end_drain(&mut self) {
        if let Phase::Draining(Drain { ends: false, .. }) = self.cx.phase {
            tracing::info!("this node serves again");
            self.cx.serve();
        }
    }

    pub(super) fn continue_drain(&mut self, now: Now) {
        let Phase::Draining(mut drain) = self.cx.phase else { return };
        self.disconnect_clients(now, &mut drain);
        // A station that finds no server waits ten seconds, so the balancer must notice first.
        if self.cx.peers.has_server() && now.instant.since(drain.began) >= BALANCER_NOTICES {
            self.cx.gateways.connections.close_stations(now.instant, false);
        }
        loop {
            let is_blocked = self.is_blocked(now.instant, &drain)
                || drain.step == DrainStep::Finishing && self.roaming.is_busy();
            let Some(step) = drain.advance(now.instant, is_blocked) else { break };
            match step {
                DrainStep::Finishing => {
                    self.roaming.report_usage(&mut self.cx, now);
                    self.cx.gateways.set_acknowledging(Acknowledging::Nothing);
                    if is_blocked && self.load == Load::Normal {
                        tracing::info!("not all gateways have turned to another node in time");
                    }
                }
                DrainStep::Disconnecting => {
                    self.cx.gateways.connections.close_stations(now.instant, true);
                    let downlinks = self.cx.gateways.scheduled();
                    if downlinks > 0 {
                        tracing::warn!(downlinks, "downlinks are due after the stop: not sent");
                    }
                    if is_blocked {
                        let frames = self.cx.mac.frames_in_progress();
                        tracing::warn!(frames, "not all frames were committed in time");
                        self.cx.mac.buffer_uncommitted(now);
                    }
                    self.disconnect_clients(now, &mut drain);
                }
                DrainStep::Done => {
                    self.cx.broker.set_taking_frames(false);
                    if !self.cx.disk_full {
                        self.cx.inbox.delete_all_spent(now.instant);
                    }
                    self.cx.inbox.flush();
                    self.pass_inbox_effects();
                    let end = if drain.restarts { Effect::Restart } else { Effect::Drained };
                    self.cx.effects.push_back(end);
                }
                DrainStep::MovingGateways => {}
            }
        }
        if drain.step != DrainStep::Done {
            let pause = if drain.takes_frames() { CHECK_EVERY } else { CHECK_OFTEN };
            self.cx.timers.set(Timer::Drain, now.instant + pause);
        }
        self.cx.phase = Phase::Draining(drain);
    }

    /// Disconnects the draining node's MQTT clients if it is time to do so. Clients with messages
    /// in flight get a short grace period. If no other node is in service, the clients stay
    /// connected until the final step of the shutdown.
    fn disconnect_clients(&mut self, now: Now, drain: &mut Drain) {
        let should_disconnect = drain.should_disconnect(now.instant, self.cx.peers.has_server());
        self.cx.broker.set_serving(should_disconnect.is_none() && !drain.ends);
        if let Some(all) = should_disconnect {
            self.cx.broker.disconnect_for_drain(BrokerView { now, state: &self.cx.state }, all);
        }
    }

    /// Returns whether unfinished work is holding up the node's graceful shutdown. Depending on the
    /// step, the node waits for gateways to switch nodes, for uplinks to be processed, or for MQTT
    /// clients to disconnect.
    fn is_blocked(&self, now: Instant, drain: &Drain) -> bool {
        match drain.step {
            DrainStep::MovingGateways => {
                let draining = now.since(drain.began);
                let stays = |(gateway, known): (GatewayEui, KnownGateway)| {
                    let own = known.path_at.map(|at| now.since(at));
                    let is_recent = |own: &Duration| *own < GATEWAY_SILENT;
                    let is_used = is_recent(&now.since(known.last_seen));
                    is_used && draining < BALANCER_NOTICES
                        || own.filter(is_recent).is_some_and(|own| {
                            self.cx.peers.is_awaited_elsewhere(now, gateway, own, draining)
                        })
                };
                let waits = self.cx.gateways.connections.has_stations()
                    || self
                        .cx
                        .gateways
                        .registered()
                        .filter(|(_, known)| known.link.is_none())
                        .any(stays);
                let has_frames = self.load != Load::Normal || !self.cx.inbox.is_settled();
                drain.ends && (has_frames && !self.cx.halted || self.cx.peers.has_server() && waits)
            }
            DrainStep::Finishing if planted_bugs::planted(Bug::FramesDroppedAtStop) => false,
            DrainStep::Finishing => {
                let sends = !self.peer_downlinks.is_empty() || self.cx.gateways.scheduled() > 0;
                self.cx.mac.is_busy(now) || sends || !self.writes.is_empty()
            }
            // Without a quorum, the clients' disconnections cannot be committed, so the node does
            // not wait for those commits. The cluster marks the node's MQTT clients as disconnected
            // when it learns that the node has rebooted.
            DrainStep::Disconnecting => {
                let writes = self.cx.broker.is_writing() || self.cx.mac.buffer_stats().frames > 0;
                let reads =
                    self.cx.broker.has_connections() || self.cx.gateways.connections.has_stations();
                reads || self.cx.quorum && writes
            }
            DrainStep::Done => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    /// Simulates a node's graceful shutdown. The simulated node is busy until the clock reaches
    /// `blocked_until`. A busy node stays in each shutdown step until the step's timeout expires.
    /// Returns the time at which each shutdown step begins. All times are in milliseconds.
    fn steps(blocked_until: u64) -> Vec<(u64, DrainStep)> {
        let mut drain = Drain { ends: true, ..Drain::new(at(0), true) };
        let mut steps = Vec::new();
        for millis in (0..60_000).step_by(10) {
            while let Some(step) = drain.advance(at(millis), millis < blocked_until) {
                steps.push((millis, step));
            }
        }
        steps
    }

    #[test]
    fn a_node_that_nothing_holds_stops_at_once_and_any_other_in_limited_time() {
        let all = [DrainStep::Finishing, DrainStep::Disconnecting, DrainStep::Done];
        let at = |times: [u64; 3]| times.into_iter().zip(all).collect::<Vec<_>>();
        assert_eq!(steps(0), at([0, 0, 0]));
        assert_eq!(steps(300), at([300, 300, 300]));
        assert_eq!(steps(u64::MAX), at([15_000, 20_000, 23_000]));
    }

    #[test]
    fn a_drain_for_the_operator_goes_on_until_the_process_is_told_to_stop() {
        let mut drain = Drain::new(at(0), true);
        assert_eq!(drain.advance(at(3_600_000), false), None);
        assert!(drain.takes_frames());
        drain.ends = true;
        assert_eq!(drain.advance(at(3_600_000), true), Some(DrainStep::Finishing), "it has waited");
        assert!(!drain.takes_frames() && drain.takes_forwarded_frames());
    }

    #[test]
    fn clients_go_when_another_node_serves_or_when_the_frames_are_finished() {
        let mut drain = Drain { ends: true, ..Drain::new(at(0), true) };
        assert_eq!(drain.should_disconnect(at(0), false), None);
        assert_eq!(
            drain.should_disconnect(at(10), true),
            Some(false),
            "only those without messages in flight"
        );
        assert_eq!(drain.should_disconnect(at(1_010), true), Some(true));
        let mut alone = Drain { ends: true, ..Drain::new(at(0), true) };
        for step in [DrainStep::Finishing, DrainStep::Disconnecting] {
            assert_eq!(alone.should_disconnect(at(0), false), None);
            assert_eq!(alone.advance(at(0), false), Some(step));
        }
        assert_eq!(alone.should_disconnect(at(0), false), Some(false));
    }
}
