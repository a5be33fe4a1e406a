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
mod flows;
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
pub use buffer::uplink_buffer::{
    BUFFER_BYTES_DEFAULT, BufferPosition, BufferStats, FrameId, Overflow,
};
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
use buffer::channel_mask::ChannelMasks;
use buffer::uplink_buffer::UplinkBuffer;
use caches::{DownlinkCache, LogLimit, LogTime, PendingTxAcks, RefusalCache};
use flow::{AnyFlow, Pending, Stage};
use flows::{FLOWS_MAX, Flows};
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
    /// Memory for the uplinks that wait for their commit, in bytes. See [`Mac::take_overflow`].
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
    /// A reading of the other members' clocks, while that of this node is wrong.
    right_time: Option<Now>,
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
            right_time: None,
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
        while let Some(id) = self.flows.due(now.instant) {
            if self.flows.get(id).is_some_and(|flow| matches!(flow.stage, Stage::Done { .. })) {
                self.flows.close(id);
            } else {
                self.change_flow(Some(id), |mac, flow| mac.handle_flow_due(now, devices, flow));
            }
        }
        self.handle_transmissions_due(now);
        self.propose_buffered(now, devices);
        self.handle_class_b_c_due(now, devices);
        self.persist_airtime_after_clock_step(now);
        while let Some((request, record)) = self.records.take_due(now.instant) {
            self.effects.push_back(Effect::Record { request, record });
        }
    }

    /// Ends the stage of a flow whose deadline has passed.
    fn handle_flow_due(&mut self, now: Now, devices: &impl Devices, flow: &mut AnyFlow) {
        if let AnyFlow::Join(flow) = flow
            && self.handle_local_join_due(now, devices, flow)
        {
            return;
        }
        let stage = core::mem::replace(&mut flow.stage, Stage::Done { is_unanswered: false });
        match (stage, flow) {
            (Stage::Forwarded { .. }, flow) if flow.left_to_owner_until().is_none() => {
                if !self.take_back(now, flow) {
                    self.close_window(now, devices, flow);
                }
            }
            (Stage::Collecting, flow)
                if awaits_path(now.instant, devices, flow, self.config.dedup) =>
            {
                flow.stage = Stage::Collecting;
                flow.deadline = now.instant + PATH_POLL;
            }
            (Stage::Collecting, flow) => self.close_window(now, devices, flow),
            (Stage::Asking { .. }, flow) => self.stop_asking(now, flow),
            (Stage::Wrapping { .. }, flow) => self.resume_answer(now, devices, flow),
            (Stage::Waiting, AnyFlow::Data(flow)) => self.respond(now, devices, flow),
            (Stage::Waiting, AnyFlow::Join(flow)) => self.try_late_paths(now, devices, flow),
            (Stage::Committing { request, has_failed, .. }, AnyFlow::Data(flow)) => {
                self.buffer_uplink(now, devices, flow, request, !has_failed);
            }
            (Stage::Committing { request, has_failed: true, until }, AnyFlow::Join(flow)) => {
                self.send_join_proposal(now, devices, flow, (request, until));
            }
            (Stage::Committing { .. }, AnyFlow::Join(flow)) => self.give_up(now, flow),
            (Stage::Buffered { request, is_last_call }, AnyFlow::Data(flow)) => {
                self.respond_to_buffered(now, devices, flow, request, is_last_call);
            }
            (Stage::Planning { request, plan, has_failed: true, until }, flow) => {
                self.effects.push_back(Effect::Plan { request, plan: plan.clone() });
                flow.stage = Stage::Planning { request, plan, has_failed: false, until };
                flow.deadline = until;
            }
            (Stage::Planning { request, .. }, AnyFlow::Data(flow)) => {
                self.overdue_plans.insert(now.instant, request, flow);
                self.send_bare_ack(now, devices, flow);
            }
            (_, flow) => self.done(now, flow),
        }
    }

    /// Call this when a proposal has failed, or when its outcome is unknown.
    ///
    /// * `retry`: whether the proposal can still succeed if it is submitted again. If `retry` is
    ///   true, the node resubmits the proposal until the proposal's deadline expires.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other stage repeats a proposal")]
    pub fn handle_proposal_failed(&mut self, now: Now, request: RequestId, retry: bool) {
        self.class_b_c.proposal_failed(now.instant, request);
        let at = now.instant + RETRY_DELAY;
        if retry {
            self.records.retry(at, request);
        } else {
            self.records.remove(request);
        }
        let id = self.flows.of_pending(Pending::Request(request));
        let flow = id.and_then(|id| self.flows.get(id));
        let is_late = flow.is_none_or(|flow| !flow.stage.awaits(request));
        self.buffered_failed(now.instant, request, is_late);
        self.change_flow(id, |_, flow| {
            let is_uplink = flow.body.data().is_some();
            flow.deadline = match &mut flow.stage {
                // The buffer takes over the retries.
                Stage::Committing { request: own, has_failed, .. }
                    if *own == request && is_uplink =>
                {
                    *has_failed = true;
                    now.instant
                }
                Stage::Committing { request: own, has_failed, until }
                | Stage::Planning { request: own, has_failed, until, .. }
                    if *own == request =>
                {
                    *has_failed = retry && at < *until;
                    if *has_failed { at } else { now.instant }
                }
                _ => return,
            };
        });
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
    pub fn sender_of(&self, frame: &bytes::Bytes) -> Option<DevEui> {
        self.flows.with_frame(frame).map(|flow| flow.key.dev_eui())
    }

    /// The number of frames that this node is handling.
    #[must_use]
    pub fn frames_in_progress(&self) -> usize {
        self.flows.len()
    }

    /// Returns whether frames that have waited can be taken without harm to new ones.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.flows.len() < FLOWS_MAX && self.buffer.has_room()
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
