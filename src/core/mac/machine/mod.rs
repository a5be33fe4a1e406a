//! The state machine that processes frames from devices. Processing starts when a gateway
//! reports an uplink, and ends with the final TX_ACK for the response.
//!
//! ```text
//! Uplink -> MIC -> window 200 ms -> Accept -> log -> wait 100 ms -> nothing to decide: bare answer
//!                                                                -> Plan -> log -> frame
//!        frame -> FCnt on disk -> RX1 on the best gateway -> RX2 -> next gateway -> Record
//! ```
//!
//! The state machine does no I/O. The caller passes in the current time as `now`, and provides
//! access to the replicated state through [`Devices`]. [`Mac::poll_effect`] returns the actions
//! (effects) that the caller must perform. After each call into the state machine, the caller must
//! poll until no effects are left before it makes another call. `docs/internals/architecture.md`
//! describes the path of a frame through the whole cluster.

mod activation;
mod answer;
mod buffer;
mod caches;
mod drain;
mod effect;
mod error;
mod flow;
mod foreign_gateways;
mod late;
mod local;
mod lookup_table;
mod receive;
mod relay;
mod schedule;
mod send;
mod trace;
mod views;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use clock::{Duration, Instant, Now};
use lorawan::{DevEui, GatewayEui, NetId};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

pub use activation::outside_join::JoinServerFailure;
pub use answer::f_cnt_allocator::PersistedFCnt;
pub use buffer::durability::Durability;
pub use buffer::uplink_buffer::{BUFFER_BYTES_DEFAULT, BufferPosition, BufferStats, FrameId};
pub use effect::{
    BufferWrite, CounterKind, Effect, FCntWrite, FrameOutcome, FrameReport, LogEvent, LogLevel,
    Milestone, NotSent,
};
pub use error::{LogCode, UplinkError, WrongPlan};
pub use local::queues::LocalQueues;
pub use receive::entrance::Arrival;
pub use receive::forward::Owner;
pub use receive::verify::may_be_of;
pub use schedule::airtime::{AirtimeReport, AirtimeUse};
pub use send::for_partner::PartnerDownlink;
pub use send::multicast::{MulticastRequest, MulticastTurn, TurnGateway};
pub use trace::{AnswerTrace, AttemptTrace, FrameTrace, ReceptionTrace, UplinkContent};
pub use views::{
    Devices, GatewayAccess, GatewayView, JoinView, LinkView, LocalJoinView, SessionView,
};

use crate::{NodeId, RequestId};
use answer::f_cnt_allocator::FCntAllocator;
use answer::requeue::OverduePlans;
use buffer::buffering::LATE_AFTER;
use buffer::channel_mask::ChannelMasks;
use buffer::durability::DroppedFrames;
use buffer::uplink_buffer::UplinkBuffer;
use caches::{DownlinkCache, LogLimit, LogTime, PendingTxAcks, RefusalCache};
use flow::{Body, Flow, Flows, Pending, Stage};
use late::event_times::EventTimes;
use late::gateway_clocks::GatewayClocks;
use late::late_copies::RecentFrames;
use local::last_uplinks::LastUplinks;
use lookup_table::Salt;
use receive::dedup::{PATH_POLL, awaits_path};
use receive::mic_budget::MicBudget;
use receive::repeats::Repeats;
use schedule::airtime::AirtimeLedger;
use schedule::booking::UnbookedRequests;
use schedule::round_trips::RoundTrips;
use schedule::tx_schedule::TxSchedule;
use send::class_b_c::ClassBCScheduler;
use send::multicast::MulticastAcks;
use send::ping_slots::GpsReferences;
use send::transmit::Transmissions;

/// Maximum time that a node waits for the cluster to accept or reject a proposed frame. If a
/// confirmed uplink is not acknowledged, the device retransmits it.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before the node retries a failed Raft proposal.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The size of the tables that have an entry for each device. One node can come to serve all
/// devices, so this is twice the million that a cluster is made for.
const SERVED_DEVICES_MAX: usize = 1 << 21;

/// Default of [`MacConfig::dedup`]. The production server, the demo and the simulator all use this
/// default.
pub const DEDUP_DEFAULT: Duration = Duration::from_millis(200);
/// Default of [`MacConfig::downlink_wait`].
pub const DOWNLINK_WAIT_DEFAULT: Duration = Duration::from_millis(100);
/// Default of [`MacConfig::gateway_delay`]. A packet forwarder needs up to 42 ms to prepare a
/// downlink for transmission. A lead time of 200 ms therefore leaves more than 150 ms for network
/// latency between the node and the gateway.
pub const GATEWAY_DELAY_DEFAULT: Duration = Duration::from_millis(200);

/// Settings of the state machine [`Mac`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MacConfig {
    /// The Raft id of this node.
    pub owner: NodeId,
    /// Length of the deduplication window, in which the node collects copies of a frame.
    pub dedup: Duration,
    /// Delay between the end of the deduplication window and the response to the device. The delay
    /// gives applications time to queue a downlink. A value of 0 disables the wait.
    pub downlink_wait: Duration,
    /// Minimum lead time for a downlink: the node must send the downlink to the gateway at least
    /// this long before the receive window opens. The lead time covers delays in the network, the
    /// packet forwarder and the radio.
    pub gateway_delay: Duration,
    /// The NetID that join-accepts contain. Devices get addresses from its range, unless
    /// [`Devices::dev_addr_prefixes`] names others.
    pub net_id: NetId,
    /// Limit on the total size, in bytes, of all uplinks that are buffered until the cluster can
    /// commit them. The limit applies both in memory and on disk.
    pub buffer_bytes: usize,
    /// Whether a second node must have an uncommitted uplink on disk before this node sends the
    /// device an ACK. This setting is ignored while no other node is reachable.
    pub needs_replica: bool,
    /// Whether gateways are kept within their duty cycle.
    pub duty_cycle: bool,
}

impl MacConfig {
    /// Creates the default settings. `owner` is the Raft id of this node.
    #[must_use]
    pub fn new(owner: NodeId, net_id: NetId) -> Self {
        Self {
            owner,
            dedup: DEDUP_DEFAULT,
            downlink_wait: DOWNLINK_WAIT_DEFAULT,
            gateway_delay: GATEWAY_DELAY_DEFAULT,
            net_id,
            buffer_bytes: BUFFER_BYTES_DEFAULT,
            needs_replica: true,
            duty_cycle: true,
        }
    }
}

/// The state machine that processes the LoRaWAN frames that reach this node. Device sessions are
/// stored elsewhere. The state machine holds only the frames that it is currently processing, plus
/// some short-lived caches. Each frame is tracked from its first reception until no more duplicates
/// are expected.
#[derive(Debug)]
pub struct Mac {
    config: MacConfig,
    rng: ChaCha12Rng,
    flows: Flows,
    buffer: UplinkBuffer,
    dropped: DroppedFrames,
    masks: ChannelMasks,
    transmissions: Transmissions,
    /// Those transmissions that roaming partners have asked for.
    partner_requests: BTreeMap<send::transmit::TransmissionId, RequestId>,
    f_cnts: FCntAllocator,
    /// AFCntDown, of the sessions for which it is reserved ahead.
    a_f_cnts: FCntAllocator,
    local: LocalQueues,
    last_uplinks: LastUplinks,
    downlinks: DownlinkCache,
    refusals: RefusalCache,
    recent: RecentFrames,
    clocks: GatewayClocks,
    arrival_times: EventTimes,
    gateway_times: EventTimes,
    repeats: Repeats,
    mic_budget: MicBudget,
    records: PendingTxAcks,
    overdue_plans: OverduePlans,
    log_limit: LogLimit,
    schedule: TxSchedule,
    airtime: AirtimeLedger,
    class_b_c: ClassBCScheduler,
    gps: GpsReferences,
    round_trips: RoundTrips,
    /// How many gateways were left when the silent foreign ones were last forgotten.
    gateways_kept: usize,
    unbooked: UnbookedRequests,
    multicast_acks: MulticastAcks,
    log_time: LogTime,
    next_downlink_id: u32,
    effects: VecDeque<Effect>,
}

impl Mac {
    /// Creates an idle state machine.
    ///
    /// * `seed`: random bytes, which must be different every time the node boots. The state machine
    ///   uses the seed to generate request IDs, device addresses and encryption nonces.
    #[must_use]
    pub fn new(config: MacConfig, seed: [u8; 32]) -> Self {
        let (mut rng, salt) = (ChaCha12Rng::from_seed(seed), Salt::of(&seed));
        let next_downlink_id = rng.next_u32();
        Self {
            buffer: UplinkBuffer::new(config.buffer_bytes),
            dropped: DroppedFrames::default(),
            masks: ChannelMasks::default(),
            config,
            flows: Flows::new(salt),
            transmissions: Transmissions::default(),
            partner_requests: BTreeMap::new(),
            f_cnts: FCntAllocator::default(),
            a_f_cnts: FCntAllocator::default(),
            local: LocalQueues::default(),
            last_uplinks: LastUplinks::default(),
            downlinks: DownlinkCache::default(),
            refusals: RefusalCache::default(),
            recent: RecentFrames::new(salt),
            clocks: GatewayClocks::default(),
            arrival_times: EventTimes::new(salt),
            gateway_times: EventTimes::new(salt),
            repeats: Repeats::default(),
            mic_budget: MicBudget::default(),
            records: PendingTxAcks::default(),
            overdue_plans: OverduePlans::default(),
            log_limit: LogLimit::default(),
            schedule: TxSchedule::default(),
            class_b_c: ClassBCScheduler::default(),
            gps: GpsReferences::default(),
            round_trips: RoundTrips::default(),
            gateways_kept: 0,
            unbooked: UnbookedRequests::default(),
            multicast_acks: MulticastAcks::default(),
            log_time: LogTime::default(),
            airtime: AirtimeLedger::new(next_downlink_id),
            next_downlink_id,
            rng,
            effects: VecDeque::new(),
        }
    }

    /// Returns the next action that the caller must perform, or `None` if no action is pending.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns the time at which the caller must next call [`Self::handle_timeout`], together with
    /// a label that names the timer.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let deadlines = [
            self.flows.next_deadline(),
            self.transmissions.next_deadline(),
            self.records.next_deadline(),
            self.buffer.next_scan.map(|at| (at, "buffered uplinks")),
            self.class_b_c.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Does all work that is due by `now`.
    pub fn handle_timeout(&mut self, now: Now, devices: &impl Devices) {
        while let Some((id, mut flow)) = self.flows.take_due(now.instant) {
            if self.handle_local_join_due(now, devices, &mut flow) {
                self.flows.put(id, flow);
                continue;
            }
            let stage = core::mem::replace(&mut flow.stage, Stage::Done);
            match stage {
                Stage::Forwarded { .. } if flow.left_to_owner_until().is_some() => {
                    self.done(now, &mut flow);
                }
                Stage::Asking { .. } => self.stop_asking(now, &mut flow),
                Stage::Wrapping { .. } => self.resume_answer(now, devices, &mut flow),
                Stage::Forwarded { .. } => {
                    if !self.take_back(now, &mut flow) {
                        self.close_window(now, devices, &mut flow);
                    }
                }
                Stage::Standby { .. } => self.done(now, &mut flow),
                Stage::Collecting
                    if awaits_path(now.instant, devices, &flow, self.config.dedup) =>
                {
                    flow.stage = Stage::Collecting;
                    flow.deadline = now.instant + PATH_POLL;
                }
                Stage::Collecting => self.close_window(now, devices, &mut flow),
                Stage::Waiting if matches!(flow.body, Body::Join(_)) => {
                    self.try_late_paths(now, devices, &mut flow);
                }
                Stage::Waiting => self.respond(now, devices, &mut flow),
                Stage::Committing { request, again, until, may_buffer: true } => {
                    if !self.buffer_uplink(now, devices, &mut flow, request, !again) {
                        flow.stage = Stage::Committing { request, again, until, may_buffer: false };
                        flow.deadline = if again { now.instant } else { until };
                    }
                }
                Stage::Committing { request, again: true, until, .. } => {
                    if !self.await_local_joins(now, devices, &mut flow, (request, until)) {
                        self.retry_proposal(now.instant, &mut flow, request, until);
                    }
                }
                Stage::Buffered { request, is_last_call } => {
                    self.respond_to_buffered(now, devices, &mut flow, request, is_last_call);
                }
                Stage::Planning { request, plan, again: true, until } => {
                    self.effects.push_back(Effect::Plan { request, plan: plan.clone() });
                    flow.stage = Stage::Planning { request, plan, again: false, until };
                    flow.deadline = until;
                }
                Stage::Planning { request, again: false, .. } => {
                    self.overdue_plans.insert(now.instant, request, &flow);
                    self.send_bare_ack(now, devices, &mut flow);
                }
                Stage::Committing { again: false, .. } => self.give_up(now, &mut flow),
                Stage::Sending => self.done(now, &mut flow),
                Stage::Done => {
                    self.flows.close(id, &flow);
                    continue;
                }
            }
            self.flows.put(id, flow);
        }
        self.handle_transmissions_due(now);
        self.propose_buffered(now, devices);
        self.handle_class_b_c_due(now, devices);
        self.persist_airtime_after_clock_step(now);
        while let Some((request, record)) = self.records.take_due(now.instant) {
            self.effects.push_back(Effect::Record { request, record });
        }
    }

    /// Call this when a proposal has failed, or when its outcome is unknown.
    ///
    /// * `retry`: whether the proposal can still succeed if it is submitted again. If `retry` is
    ///   true, the node resubmits the proposal until the proposal's deadline expires.
    pub fn handle_proposal_failed(&mut self, now: Now, request: RequestId, retry: bool) {
        self.class_b_c.proposal_failed(now.instant, request);
        let at = now.instant + RETRY_DELAY;
        if retry {
            self.records.retry(at, request);
        } else {
            self.records.remove(request);
        }
        let taken = self.flows.take(Pending::Request(request));
        let is_late = taken.as_ref().is_none_or(|(_, flow)| !flow.awaits(request));
        self.buffered_failed(now.instant, request, is_late);
        let Some((id, mut flow)) = taken else { return };
        let at = if retry { at } else { now.instant };
        if let Stage::Committing { request: pending, again, until, .. }
        | Stage::Planning { request: pending, again, until, .. } = &mut flow.stage
            && *pending == request
        {
            *again = retry && at < *until;
            flow.deadline = if *again { at } else { now.instant };
            if let Stage::Committing { may_buffer, .. } = &mut flow.stage {
                *may_buffer &= retry;
                flow.deadline = if *may_buffer { now.instant } else { flow.deadline };
            }
        }
        self.flows.put(id, flow);
    }

    /// Call this when the proposal from an [`Effect::Record`] has been committed.
    pub fn handle_recorded(&mut self, request: RequestId) {
        self.records.remove(request);
    }

    /// Call this when this node has applied a Raft log entry.
    ///
    /// * `ticks`: the cluster's monotonic time, in microseconds. The current Raft leader advances
    ///   this time. The node uses the cluster's time to measure the interval between two identical
    ///   uplinks. If the two uplinks arrive close together, the second is a retransmission. If an
    ///   identical uplink arrives much later, the device might have restarted and reset its frame
    ///   counter.
    pub fn handle_log_time(&mut self, now: Instant, ticks: u64) {
        self.log_time.update(now, ticks);
    }

    /// Returns the device of a frame that [`Self::handle_uplink`] has just taken.
    #[must_use]
    pub fn sender_of(&mut self, frame: &bytes::Bytes) -> Option<DevEui> {
        self.flows.of_frame(frame).map(|flow| flow.key.dev_eui())
    }

    /// The number of frames that this node is handling.
    #[must_use]
    pub fn frames_in_progress(&self) -> usize {
        self.flows.len()
    }

    /// Returns whether frames that have waited can be taken without harm to new ones.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.flows.len() < flow::FLOWS_MAX && self.buffer.has_room()
    }

    /// Retries the Raft proposal for a frame, reusing the original request ID.
    fn retry_proposal(
        &mut self,
        now: Instant,
        flow: &mut Flow,
        request: RequestId,
        until: Instant,
    ) {
        match &mut flow.body {
            Body::Data(body) => {
                body.accept.late |= now.since(flow.opened_at) > LATE_AFTER;
                let accept = Box::new(body.accept.clone());
                self.effects.push_back(Effect::Accept { request, accept });
            }
            Body::Join(body) => {
                let join = body.join.clone().map(Box::new);
                self.effects.extend(join.map(|join| Effect::Join { request, join }));
            }
        }
        flow.stage = Stage::Committing { request, again: false, until, may_buffer: false };
        flow.deadline = flow.commit_deadline(until);
    }

    fn draw_request(&mut self) -> RequestId {
        let mut name = [0; 16];
        self.rng.fill_bytes(&mut name);
        RequestId(name)
    }

    fn report_frame(
        &mut self,
        now: Now,
        dev_eui: DevEui,
        gateway: Option<GatewayEui>,
        outcome: FrameOutcome,
    ) {
        self.effects.push_back(Effect::Report(FrameReport {
            at: now.wall,
            dev_eui,
            gateway,
            outcome,
        }));
    }

    /// Publishes a `log` event for the application, unless the rate limit is reached.
    fn log(
        &mut self,
        now: Now,
        dev_eui: DevEui,
        level: LogLevel,
        code: LogCode,
        description: String,
    ) {
        let (frame, context) = (None, Vec::new());
        self.log_event(now, LogEvent { dev_eui, level, code, description, frame, context });
    }

    fn log_event(&mut self, now: Now, event: LogEvent) {
        if self.log_limit.allows(now.instant, event.dev_eui, event.code) {
            self.effects.push_back(Effect::Log(event));
        }
    }

    /// Publishes a `log` event about a rejected frame, if this kind of error is reported to
    /// applications.
    fn log_refusal(&mut self, now: Now, error: &UplinkError) {
        if let (Some(dev_eui), Some(code)) = (error.dev_eui(), error.log_code()) {
            let (level, description) = (LogLevel::Error, error.to_string());
            let (frame, context) = (None, error.log_context());
            self.log_event(now, LogEvent { dev_eui, level, code, description, frame, context });
        }
    }
}
