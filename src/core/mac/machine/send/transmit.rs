//! Sends downlinks to devices: responses to data uplinks, join-accepts, and class B and C items.
//!
//! The caller provides the fully encoded downlink, together with the gateways and receive windows
//! that can be used to send it ([`Candidate`]). Every downlink to a single device is sent by
//! [`Mac::send`]. Before sending a data downlink, the node records on disk that the downlink's
//! frame counter has been used. The node offers the same encoded downlink to one gateway after
//! another. The node stops trying when a gateway accepts the downlink, or when it is too late to
//! send.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now};
use lorawan::{DevEui, GatewayEui, SecondWindow, TxAck, TxStatus};
use planted_bugs::Bug;

use super::candidates::{CLASS_C_TRIES, Candidate, Timing};
use super::outgoing::{FCntDown, Outgoing};
use crate::machine::Mac;
use crate::machine::effect::{
    CounterKind, Effect, FCntWrite, FrameOutcome, LogLevel, Milestone, NotSent,
};
use crate::machine::error::LogCode;
use crate::machine::trace::AnswerTrace;

/// So many gateways are asked to send one answer. A gateway that is known to be busy is not asked.
const GATEWAYS_ASKED_MAX: usize = 4;
/// How often a waiting downlink checks whether a busy gateway has become free.
const WINDOW_POLL: Duration = Duration::from_millis(50);

/// Identifies the transmission of one frame. A [`Mac`] never reuses an identifier.
pub(crate) type TransmissionId = u64;

/// What [`Mac::send`] has done with a frame.
#[derive(Debug)]
pub(crate) enum Progress {
    /// The node calls [`Mac::response_ended`] when the transmission ends.
    Underway(TransmissionId),
    /// The transmission has ended at once.
    Ended(AnswerTrace),
}

/// A frame that the node is sending.
#[derive(Debug)]
struct Transmission {
    frame: Outgoing,
    /// The number of disk writes for which the frame still waits.
    writes: usize,
    /// The transmit requests sent to gateways so far, oldest first, each with its request ID.
    attempts: Vec<(u32, Candidate)>,
    /// RX2 with its request ID, if the last request offered both windows and RX1 is still pending.
    second: Option<(u32, Candidate)>,
    /// Whether the frame waits for a gateway that is busy now, and may become free in time.
    awaits_window: bool,
    /// The status returned by the most recently tried gateway; `None` if that gateway has not
    /// responded.
    status: Option<TxStatus>,
    /// The time at which the current step of sending this downlink times out. The node waits first
    /// for the frame counter to be written to disk, and then for a gateway's TX_ACK.
    deadline: Instant,
    /// Has one attempt for each of `attempts`.
    trace: AnswerTrace,
}

impl Transmission {
    /// Returns whether every attempt was refused for the duty cycle. That refusal comes from a
    /// node, before the request reaches the gateway.
    fn has_reached_no_gateway(&self) -> bool {
        self.trace.attempts.iter().all(|one| one.status == Some(TxStatus::DutyCycleOverflow))
    }

    /// Returns whether the frame was certainly not sent, and every refusal was temporary.
    fn is_refused_for_now(&self) -> bool {
        use TxStatus as S;
        self.attempts.iter().zip(&self.trace.attempts).all(|((_, attempt), one)| match one.status {
            // A datagram that the network has doubled collides with itself, and is sent.
            Some(S::CollisionPacket) => attempt.link.is_some(),
            Some(S::CollisionBeacon | S::QueueFull | S::DutyCycleOverflow) => true,
            Some(S::GpsUnlocked | S::TooLate | S::TooEarly) => true,
            Some(S::Ok | S::TxFreq | S::TxPower | S::InternalError) | None => false,
        })
    }

    /// Lets the other gateways go first after a station has been silent.
    fn pass_over_station(&mut self, silent: &Candidate) {
        let rest = self.frame.candidates.make_contiguous();
        rest.sort_by_key(|other| other.gateway == silent.gateway);
        // Waiting for the station has used up the time of the other gateways. Their deadlines are
        // extended only once, so that the frame is sent before its queue item times out.
        if silent.timing.is_class_c() && self.attempts.len() == 1 {
            rest.iter_mut().for_each(|other| other.latest = other.latest + CLASS_C_TRIES);
        }
    }

    /// Records RX2 as the current attempt after RX1 has failed. Returns false if the last request
    /// did not offer both windows.
    fn turn_to_second(&mut self) -> bool {
        let Some((downlink_id, second)) = self.second.take() else { return false };
        let mut trace = second.trace(Instant::ZERO);
        trace.spare = self
            .trace
            .attempts
            .last()
            .map_or(trace.spare, |first| first.spare + Duration::from_secs(1));
        self.trace.attempts.push(trace);
        self.attempts.push((downlink_id, second));
        true
    }

    const fn reason(&self) -> &'static str {
        let is_writing = self.attempts.is_empty() && !self.awaits_window;
        if is_writing { "frame counter on disk" } else { "TX_ACK" }
    }
}

/// All frames that the node is sending. Each is removed at the latest when the deadlines of its
/// candidates and of its last TX_ACK have passed.
///
/// The collection has no size limit of its own. Responses are limited by the uplinks in progress
/// ([`crate::machine::flows::FLOWS_MAX`]). Class B and C downlinks are limited by the number of
/// devices, because the cluster assigns each device one queue item at a time.
#[derive(Debug, Default)]
pub(crate) struct Transmissions {
    by_id: BTreeMap<TransmissionId, Transmission>,
    by_request: BTreeMap<(GatewayEui, u32), TransmissionId>,
    deadlines: BTreeSet<(Instant, TransmissionId)>,
    last_id: TransmissionId,
}

impl Transmissions {
    fn is_second_window(&self, gateway: GatewayEui, downlink_id: u32) -> bool {
        let sending =
            self.by_request.get(&(gateway, downlink_id)).and_then(|id| self.by_id.get(id));
        sending.and_then(|one| one.second.as_ref()).is_some_and(|(id, _)| *id == downlink_id)
    }

    /// Returns whether the gateway may be about to refuse a request. A station refuses in silence.
    fn may_be_refused(&self, gateway: GatewayEui, downlink_id: u32) -> bool {
        let sending =
            self.by_request.get(&(gateway, downlink_id)).and_then(|id| self.by_id.get(id));
        let asked = sending.filter(|one| !one.awaits_window).and_then(|one| one.attempts.last());
        asked.is_some_and(|(id, one)| {
            *id == downlink_id && !one.link.is_some_and(|link| link.acks_on_air)
        })
    }

    /// Returns the next time at which a pending downlink times out. Also returns a label that says
    /// whether the downlink is waiting for a disk write or for a TX_ACK.
    pub(crate) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        let (deadline, id) = *self.deadlines.first()?;
        Some((deadline, self.by_id.get(&id).map_or("downlink", Transmission::reason)))
    }

    /// Removes and returns a transmission. The caller must either reinsert the transmission with
    /// [`Self::put`] or discard it with [`Self::close`].
    fn take(&mut self, id: TransmissionId) -> Option<Transmission> {
        let sending = self.by_id.remove(&id)?;
        self.deadlines.remove(&(sending.deadline, id));
        Some(sending)
    }

    fn put(&mut self, id: TransmissionId, sending: Transmission) {
        self.deadlines.insert((sending.deadline, id));
        for (downlink_id, attempt) in sending.attempts.last().into_iter().chain(&sending.second) {
            self.by_request.insert((attempt.gateway, *downlink_id), id);
        }
        self.by_id.insert(id, sending);
        debug_assert_eq!(self.deadlines.len(), self.by_id.len(), "each frame has one deadline");
    }

    /// Removes a finished transmission's entries from the TX_ACK lookup table.
    fn close(&mut self, sending: &Transmission) {
        for (downlink_id, attempt) in &sending.attempts {
            self.by_request.remove(&(attempt.gateway, *downlink_id));
        }
    }
}

/// Returns whether [`GATEWAYS_ASKED_MAX`] other gateways have been asked to send a frame.
fn is_one_too_many(attempts: &[(u32, Candidate)], gateway: GatewayEui) -> bool {
    let asked: BTreeSet<_> = attempts.iter().map(|(_, attempt)| attempt.gateway).collect();
    asked.len() >= GATEWAYS_ASKED_MAX && !asked.contains(&gateway)
}

impl Mac {
    fn release(&mut self, (downlink_id, unused): &(u32, Candidate)) {
        self.schedule.cancel(unused.gateway, *downlink_id);
        self.transmissions.by_request.remove(&(unused.gateway, *downlink_id));
    }

    /// Reserves RX2, so that one request can offer the gateway both windows. Does so only if RX2 of
    /// the same gateway is the last candidate, is free, and fits the duty cycle. A roaming partner
    /// is always offered both, because it does not tell that its gateway was too late for RX1.
    fn take_second(
        &mut self,
        now: Instant,
        first: &Candidate,
        frame: &mut Outgoing,
    ) -> Option<(u32, Candidate)> {
        let (len, is_offered) =
            (frame.bytes.len(), frame.candidates.len() == 1 || first.through_partner);
        frame.candidates.front().filter(|_| is_offered).filter(|second| {
            first.takes_along(second)
                && self.has_airtime(now, second, len, frame.priority)
                && self.schedule.is_free(now, second.gateway, second.slot(len), &frame.bytes)
        })?;
        let second = frame.candidates.pop_front()?;
        Some((self.reserve(now, &second, &frame.bytes), second))
    }

    /// Sends a frame to a device. If the downlink uses a new frame counter, the node first records
    /// that counter on disk.
    pub(crate) fn send(&mut self, now: Now, mut frame: Outgoing) -> Progress {
        // A station does not say that it is busy, so its window would be spent for nothing.
        let len = frame.bytes.len();
        frame.candidates.make_contiguous().sort_by_key(|one| {
            one.timing == Timing::Window
                && one.link.is_some_and(|link| link.acks_on_air)
                && self.schedule.may_meet_immediate(now.instant, one.gateway, one.slot(len))
        });
        self.transmissions.last_id += 1;
        let id = self.transmissions.last_id;
        let deadline = frame.latest().max(now.instant);
        let queue = self.note_local_frame(now.wall, &frame);
        let queue = queue.filter(|_| !planted_bugs::planted(Bug::LocalItemSentUnwritten));
        // An AFCntDown is in the log already, unless it was reserved ahead.
        let is_new = |(dev_eui, one): &(DevEui, FCntDown)| {
            let is_ahead = || self.a_f_cnts.next(*dev_eui, one.epoch).is_some();
            !one.is_repeat && (one.kind == CounterKind::Network || is_ahead())
        };
        let write = |(dev_eui, counter): (DevEui, FCntDown)| {
            Effect::PersistFCnt(FCntWrite {
                dev_eui,
                session_epoch: counter.epoch,
                counter: counter.kind,
                owner_epoch: counter.owner_epoch,
                next_unused: counter.f_cnt_down + 1,
                token: id,
            })
        };
        let mut writes: Vec<_> = frame.counters().filter(is_new).map(write).collect();
        let queue = queue.filter(|_| !writes.is_empty());
        writes.extend(queue.map(|key| Effect::PersistQueue { key, token: Some(id) }));
        let trace = AnswerTrace {
            phy_payload: frame.carrier.as_ref().map_or(&frame.bytes, |one| &one.inner).clone(),
            f_cnt_down: frame.counter.map(|counter| counter.f_cnt_down),
            ..AnswerTrace::default()
        };
        let sending = Transmission {
            frame,
            writes: writes.len(),
            attempts: Vec::new(),
            second: None,
            awaits_window: false,
            status: None,
            deadline,
            trace,
        };
        if writes.is_empty() {
            return self.try_next(now, id, sending).map_or(Progress::Underway(id), Progress::Ended);
        }
        self.effects.extend(writes);
        self.transmissions.put(id, sending);
        Progress::Underway(id)
    }

    /// Call this when a downlink's frame counter has been durably written to disk. The `token`
    /// argument identifies the disk write. The node then sends the downlink that was waiting for
    /// this write.
    pub fn handle_f_cnt_persisted(&mut self, now: Now, token: u64) {
        if let Some(mut sending) = self.transmissions.take(token) {
            sending.writes = sending.writes.saturating_sub(1);
            if sending.writes == 0 && sending.attempts.is_empty() {
                self.try_next(now, token, sending);
            } else {
                self.transmissions.put(token, sending);
            }
        }
    }

    /// Handles a gateway's response (TX_ACK) to a downlink request. A TX_ACK that matches no
    /// transmission in progress is ignored.
    pub fn handle_tx_ack(&mut self, now: Now, ack: TxAck) {
        self.round_trips.note_ack(now.instant, ack.gateway, ack.downlink_id);
        self.handle_multicast_ack(ack);
        let request = (ack.gateway, ack.downlink_id);
        let Some(id) = self.transmissions.by_request.get(&request).copied() else { return };
        let Some(mut sending) = self.transmissions.take(id) else { return };
        // The node to which the gateway is connected has refused RX2, while RX1 is still pending.
        if let Some(second) = sending.second.take_if(|(id, _)| *id == ack.downlink_id) {
            self.release(&second);
            sending.frame.candidates.push_front(second.1);
            return self.transmissions.put(id, sending);
        }
        let is_last = sending.attempts.last().is_some_and(|(id, _)| *id == ack.downlink_id);
        let attempt = sending.attempts.iter().find(|(id, _)| *id == ack.downlink_id).cloned();
        let mut traced = sending.attempts.iter().zip(&mut sending.trace.attempts);
        if let Some((_, traced)) = traced.find(|((id, _), _)| *id == ack.downlink_id) {
            traced.status = Some(ack.status);
        }
        if ack.status != TxStatus::Ok {
            self.schedule.cancel(ack.gateway, ack.downlink_id);
        }
        match attempt {
            Some(attempt) if ack.status == TxStatus::Ok => {
                self.end(now, id, sending, Some(TxStatus::Ok), Some(attempt));
            }
            Some((_, attempt)) if is_last && !sending.awaits_window => {
                sending.status = Some(ack.status);
                // The gateway itself can find a time when this node's was wrong or taken.
                let is_mistimed = matches!(ack.status, TxStatus::TooLate | TxStatus::TooEarly);
                let is_taken =
                    matches!(ack.status, TxStatus::CollisionPacket | TxStatus::QueueFull);
                if attempt.timing == Timing::Booked && (is_mistimed || is_taken) {
                    if is_mistimed {
                        self.class_b_c.forget_counter(ack.gateway);
                    }
                    planted_bugs::sometimes("time-left-to-gateway");
                    let mut again = attempt.clone();
                    again.timing = Timing::Immediately;
                    sending.frame.candidates.push_front(again);
                }
                if ack.status == TxStatus::CollisionPacket
                    && planted_bugs::planted(Bug::NoRx2AfterCollision)
                {
                    sending.frame.candidates.clear();
                }
                self.show_refusal(now, &sending, attempt);
                if sending.turn_to_second() {
                    return self.transmissions.put(id, sending);
                }
                self.try_next(now, id, sending);
            }
            Some(_) | None => self.transmissions.put(id, sending),
        }
    }

    /// Handles the transmissions whose deadline has passed. If a gateway has not responded in time,
    /// the node tries the next receive window or gateway. If a downlink's frame counter has not
    /// been written to disk in time, the node abandons the downlink.
    pub(crate) fn handle_transmissions_due(&mut self, now: Now) {
        while let Some((deadline, id)) = self.transmissions.deadlines.first().copied()
            && deadline <= now.instant
        {
            let Some(mut sending) = self.transmissions.take(id) else { return };
            if sending.awaits_window {
                self.try_next(now, id, sending);
            } else if let Some((_, attempt)) = sending.attempts.last().cloned() {
                sending.status = None;
                sending.turn_to_second();
                if attempt.link.is_some_and(|link| link.acks_on_air) {
                    sending.pass_over_station(&attempt);
                }
                self.show_refusal(now, &sending, attempt);
                self.try_next(now, id, sending);
            } else {
                planted_bugs::sometimes("counter-written-too-late");
                self.report_frame(now, sending.frame.dev_eui, None, FrameOutcome::GivenUp);
                let has_item = sending.frame.counter.is_some_and(|one| one.item_id.is_some());
                let best = sending.frame.candidates.pop_front().filter(|_| has_item);
                sending.trace.failure = Some(FrameOutcome::GivenUp);
                self.end(now, id, sending, Some(TxStatus::TooLate), best.map(|best| (0, best)));
            }
        }
    }

    fn show_refusal(&mut self, now: Now, sending: &Transmission, attempt: Candidate) {
        let outcome =
            FrameOutcome::GatewayRefused { window: attempt.window.number, status: sending.status };
        self.report_frame(now, sending.frame.dev_eui, Some(attempt.gateway), outcome);
    }

    /// Sends the downlink request to the next gateway that can transmit in time and is not busy
    /// with another downlink. If no gateway is left to try, the node gives up on the downlink.
    ///
    /// * Returns what [`Mac::response_ended`] returns, if the transmission has ended.
    fn try_next(
        &mut self,
        now: Now,
        id: TransmissionId,
        mut sending: Transmission,
    ) -> Option<AnswerTrace> {
        let (mut missed, mut busy, mut exhausted) = (None, Vec::new(), None);
        // Otherwise its item would be lost, which is worse than a wait behind a beacon.
        let can_go_back = sending.is_refused_for_now();
        let frame = &mut sending.frame;
        if !frame.counters().all(|(dev_eui, counter)| self.is_in_order(dev_eui, counter)) {
            // This node has already sent a downlink with a higher frame counter, so the device
            // would reject this downlink.
            planted_bugs::sometimes("overtaken-frame-withheld");
            missed = frame.candidates.pop_front();
            frame.candidates.clear();
        }
        while let Some(mut next) = frame.candidates.pop_front() {
            if now.instant > next.latest && !planted_bugs::planted(Bug::LateWindow) {
                missed = Some(next);
                continue;
            }
            if next.timing == Timing::Window && is_one_too_many(&sending.attempts, next.gateway) {
                continue;
            }
            if !self.has_airtime(now.instant, &next, frame.bytes.len(), frame.priority) {
                exhausted = Some(next);
                continue;
            }
            let is_away =
                next.timing.is_class_c() && self.is_in_windows(now.instant, frame.dev_eui);
            let airtime = next.slot(frame.bytes.len()).airtime();
            if is_away
                || !self.find_time(now.instant, &mut next, &frame.bytes)
                || can_go_back
                    && next.timing == Timing::Immediately
                    && self.may_meet_beacon(now, next.gateway, airtime)
            {
                busy.push(next);
                continue;
            }
            debug_assert_eq!(sending.writes, 0, "a frame leaves after its counter is on the disk");
            let downlink_id = self.reserve(now.instant, &next, &frame.bytes);
            let mut downlink = next.downlink(
                downlink_id,
                (&frame.bytes, frame.dev_addr),
                self.duty_cycle_of(&next),
            );
            sending.second = self.take_second(now.instant, &next, frame);
            downlink.second_window =
                sending.second.as_ref().map(|(downlink_id, second)| SecondWindow {
                    downlink_id: *downlink_id,
                    frequency_hz: second.window.frequency_hz,
                    modulation: second.window.modulation,
                    eirp_dbm: second.window.eirp_dbm,
                    duty_cycle: self.duty_cycle_of(second),
                });
            self.effects.push_back(match next.through_partner {
                true => Effect::SendThroughPartner { downlink, is_rx2: next.window.number == 2 },
                false => Effect::Send(downlink),
            });
            // The busy candidates may be free by the time that this gateway has refused.
            frame.candidates.extend(busy);
            sending.awaits_window = false;
            if sending.attempts.is_empty() && next.timing == Timing::Window {
                let after = next.age(now.instant);
                self.effects.push_back(Effect::Reached { step: Milestone::Responded, after });
            }
            sending.trace.attempts.push(next.trace(now.instant));
            let last = sending.second.as_ref().map_or(&next, |(_, second)| second);
            let deadline = last.ack_deadline(
                now.instant,
                self.round_trips.of(last.gateway),
                frame.candidates.is_empty(),
            );
            sending.deadline = deadline.max(now.instant + Duration::from_millis(1));
            sending.attempts.push((downlink_id, next));
            self.transmissions.put(id, sending);
            return None;
        }
        if self.await_window(now.instant, &mut sending, &busy) {
            planted_bugs::sometimes("window-awaited");
            self.transmissions.put(id, sending);
            return None;
        }
        let (why, status, last) = match (sending.attempts.last().cloned(), exhausted, busy.pop()) {
            (Some(last), ..) if !sending.has_reached_no_gateway() => {
                (NotSent::Refused, sending.status, Some(last))
            }
            (Some((_, last)), ..) | (None, Some(last), _) => {
                (NotSent::DutyCycle, Some(TxStatus::DutyCycleOverflow), Some((0, last)))
            }
            (None, None, Some(busy)) => {
                (NotSent::Busy, Some(TxStatus::CollisionPacket), Some((0, busy)))
            }
            (None, None, None) => {
                (NotSent::TooLate, Some(TxStatus::TooLate), missed.map(|m| (0, m)))
            }
        };
        self.fail(now, id, sending, (why, status), last)
    }

    /// Returns whether all that is in the way may still be released: a second window when the
    /// gateway accepts the first, and a request when the gateway refuses it.
    pub(crate) fn can_become_free(&self, now: Instant, wanted: &Candidate, len: usize) -> bool {
        let mut others = self.schedule.conflicts(now, wanted.gateway, wanted.slot(len), &[]);
        others.all(|downlink_id| {
            self.transmissions.is_second_window(wanted.gateway, downlink_id)
                || self.transmissions.may_be_refused(wanted.gateway, downlink_id)
        })
    }

    /// Keeps those of the `busy` windows that can become free in time. Returns false if none can.
    fn await_window(&self, now: Instant, sending: &mut Transmission, busy: &[Candidate]) -> bool {
        let (next_look, len) = (now + WINDOW_POLL, sending.frame.bytes.len());
        let kept = busy.iter().filter(|one| {
            next_look < one.latest
                && match one.timing {
                    Timing::Window => self.can_become_free(now, one, len),
                    Timing::Booked | Timing::Immediately => true,
                    Timing::Gps(_) => false,
                }
        });
        sending.frame.candidates.extend(kept.cloned());
        sending.deadline = next_look;
        sending.awaits_window = !sending.frame.candidates.is_empty();
        sending.awaits_window
    }

    /// Ends a transmission that no gateway has accepted. See [`Self::end`] for `last`.
    fn fail(
        &mut self,
        now: Now,
        id: TransmissionId,
        mut sending: Transmission,
        (why, status): (NotSent, Option<TxStatus>),
        last: Option<(u32, Candidate)>,
    ) -> Option<AnswerTrace> {
        let dev_eui = sending.frame.dev_eui;
        if sending.frame.counter.is_some_and(|counter| counter.item_id.is_some()) {
            // The item either returns to the queue, or ends in a replicated `log` event. A local
            // one would notify the application twice.
            self.report_frame(now, dev_eui, None, FrameOutcome::NotSent(why));
        } else {
            self.not_sent(now, dev_eui, why);
        }
        sending.trace.failure = Some(FrameOutcome::NotSent(why));
        self.end(now, id, sending, status, last)
    }

    /// Ends a transmission and reports its outcome.
    ///
    /// * `last`: the gateway to name in the report. This is normally the last gateway that the node
    ///   asked to send the downlink. If the node could not ask any gateway, the report names one of
    ///   the gateways that the node considered. This happens, for example, when all gateways are
    ///   busy.
    fn end(
        &mut self,
        now: Now,
        id: TransmissionId,
        sending: Transmission,
        status: Option<TxStatus>,
        last: Option<(u32, Candidate)>,
    ) -> Option<AnswerTrace> {
        debug_assert_eq!(sending.attempts.len(), sending.trace.attempts.len(), "all are traced");
        self.transmissions.close(&sending);
        sending.second.iter().for_each(|second| self.release(second));
        let is_unsent = sending.is_refused_for_now();
        let Outgoing { dev_eui, counter, .. } = sending.frame;
        if let Some((downlink_id, candidate)) = last {
            let airtime = candidate.slot(sending.frame.bytes.len()).airtime();
            let is_unexpected = sending.attempts.len() > 1 || self.local.has(dev_eui);
            if candidate.timing.is_class_c() && is_unexpected && !is_unsent {
                self.note_late_frame(now, dev_eui, &candidate, airtime);
            }
            if status == Some(TxStatus::Ok) {
                let f_cnt_down = counter.map(|counter| counter.f_cnt_down);
                let outcome = FrameOutcome::Sent { window: candidate.window.number, f_cnt_down };
                self.report_frame(now, dev_eui, Some(candidate.gateway), outcome);
                self.effects.push_back(Effect::Transmitted { dev_eui, airtime });
            }
            if let Some(counter) = counter.filter(|counter| !counter.reported) {
                if status == Some(TxStatus::Ok) {
                    self.downlinks.mark_sent(dev_eui, counter.f_cnt_down);
                }
                let mut record = candidate.record(dev_eui, counter, status, downlink_id);
                record.requeue_for = counter.requeue_for.filter(|_| is_unsent);
                if candidate.timing == Timing::Window && downlink_id != 0 {
                    self.note_refused_window(now, &mut record);
                }
                self.report(now, record);
            }
        }
        let has_item = counter.is_some_and(|counter| counter.item_id.is_some());
        self.end_for_partner(id, &sending.trace);
        self.response_ended(now, id, sending.trace, has_item)
    }

    /// Reports that the node could not send a downlink in response to a device's uplink.
    pub(crate) fn not_sent(&mut self, now: Now, dev_eui: DevEui, why: NotSent) {
        let code = match why {
            NotSent::FCntExhausted => LogCode::FCntDown,
            NotSent::NoGatewayPath { .. }
            | NotSent::NoCounter
            | NotSent::TooLate
            | NotSent::Refused
            | NotSent::Busy
            | NotSent::DutyCycle
            | NotSent::NoWindow
            | NotSent::OutOfBand
            | NotSent::Barred
            | NotSent::BehindMesh
            | NotSent::TooLarge
            | NotSent::FCntsTaken
            | NotSent::NoFCntRange
            | NotSent::NoKey => LogCode::DownlinkGateway,
        };
        self.log(now, dev_eui, LogLevel::Error, code, why.to_string());
        self.report_frame(now, dev_eui, None, FrameOutcome::NotSent(why));
    }
}
