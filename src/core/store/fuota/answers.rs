//! Decides what an answer, or the lack of one, means for a device.

use clock::{Duration, WallTime};
use lorawan::app_layer::fragmentation::{self, SetupError, Status};
use lorawan::app_layer::multicast_setup::{self, SessionError};
use mac::SessionEpoch;

use super::model::{DeploymentDevice, Settings, StatusRequest};
use super::run::{DeviceState, Run};
use super::timetable::LEAD;
use crate::{Notice, Request};

/// How often in a round a step is repeated because of the device's answer.
const REFUSALS_MAX: u8 = 5;
/// A device whose clock is off by more would miss the first fragment.
const CLOCK_ERROR_MAX: Duration = LEAD.saturating_sub(Duration::from_secs(2));

impl DeploymentDevice {
    /// The request that the device is to answer.
    pub(super) const fn request(&self) -> Option<Request> {
        use DeviceState as S;
        match self.exchange.state {
            _ if self.exchange.needs_clock => Some(Request::ForceDeviceResync),
            _ if self.exchange.needs_count => Some(Request::FragSessionStatus),
            S::McGroupSetup => Some(Request::McGroupSetup),
            S::FragSessionSetup => Some(Request::FragSessionSetup),
            S::McSession => Some(Request::McSession),
            S::FragStatus => Some(Request::FragSessionStatus),
            S::Pending | S::Ready | S::Receiving | S::Incomplete | S::Completed | S::Failed => None,
        }
    }

    pub(super) const fn needs_keys(&self) -> bool {
        self.exchange.state.is_setup() && self.exchange.keys.is_none()
    }

    pub(super) fn has_fragments(&self) -> bool {
        self.fragments_received.is_some_and(|count| count > 0)
    }

    pub(super) const fn enter(&mut self, state: DeviceState) {
        let exchange = &mut self.exchange;
        (exchange.state, exchange.needs_clock, exchange.room) = (state, false, None);
        (exchange.attempts, exchange.asked_at, exchange.item) = (0, None, None);
        exchange.needs_count = false;
    }

    pub(super) fn fail(&mut self, why: Notice) {
        self.error = why.into();
        self.enter(DeviceState::Failed);
    }

    pub(super) const fn complete(&mut self, now: WallTime) {
        self.completed_at = Some(now);
        self.enter(DeviceState::Completed);
    }

    pub(super) const fn begin_round(&mut self) {
        (self.mc_session_completed_at, self.frag_status_completed_at) = (None, None);
        self.exchange.refusals = 0;
        self.continue_setup();
    }

    const fn continue_setup(&mut self) {
        self.enter(if self.mc_group_setup_completed_at.is_none() {
            DeviceState::McGroupSetup
        } else if self.frag_session_setup_completed_at.is_none() {
            DeviceState::FragSessionSetup
        } else {
            DeviceState::McSession
        });
    }

    /// Leaves a device that has lost its set-up for the next round.
    const fn forget_setup(&mut self) {
        (self.mc_group_setup_completed_at, self.frag_session_setup_completed_at) = (None, None);
        (self.mc_session_completed_at, self.fragments_received, self.fragments_missing) =
            (None, None, None);
        (self.exchange.keys, self.exchange.epoch) = (None, None);
        self.enter(DeviceState::Incomplete);
    }

    /// Sets the device up anew, in this round if that sends the whole image.
    const fn repeat_setup(&mut self, run: &Run) {
        self.forget_setup();
        if run.round.content.data > 0 {
            self.continue_setup();
        }
    }

    fn has_new_session(&self, epoch: Option<SessionEpoch>) -> bool {
        self.exchange.epoch.is_some_and(|old| Some(old) != epoch)
    }

    /// A device with a new session may have restarted. Before it has fragments, it costs little to
    /// assume so.
    pub(super) fn handle_session(&mut self, run: &Run, epoch: Option<SessionEpoch>) {
        if self.exchange.state <= DeviceState::Ready
            && self.has_new_session(epoch)
            && !self.has_fragments()
        {
            self.repeat_setup(run);
        }
    }

    pub(super) const fn handle_app_time_req(&mut self) {
        if self.exchange.needs_clock {
            self.continue_setup();
        }
    }

    /// Counts a refusal that another try may overcome, and returns whether to make one.
    const fn may_repeat(&mut self) -> bool {
        self.exchange.refusals += 1;
        self.exchange.refusals <= REFUSALS_MAX
    }

    /// An answer to anything but the open request is a duplicate, or not meant for the deployment.
    fn awaits(&self, state: DeviceState) -> bool {
        let exchange = &self.exchange;
        exchange.state == state
            && exchange.attempts > 0
            && !exchange.needs_clock
            && !exchange.needs_count
    }

    pub(super) fn handle_multicast_answer(
        &mut self,
        run: &Run,
        answer: multicast_setup::Answer,
        (at, epoch): (WallTime, Option<SessionEpoch>),
    ) {
        use multicast_setup::Answer as A;
        match answer {
            A::GroupSetup { id_error } if self.awaits(DeviceState::McGroupSetup) => {
                if id_error {
                    return self.fail(Notice::GroupRefused);
                }
                (self.mc_group_setup_completed_at, self.exchange.epoch) = (Some(at), epoch);
                self.exchange.has_answered = true;
                self.continue_setup();
            }
            A::Session(answer) if self.awaits(DeviceState::McSession) => {
                self.handle_session_answer(run, answer, at)
            }
            A::GroupSetup { .. } | A::Session(_) => {}
        }
    }

    fn handle_session_answer(
        &mut self,
        run: &Run,
        answer: Result<u32, SessionError>,
        at: WallTime,
    ) {
        // The device has read its clock at some time between the first request and its answer.
        let (start, asked_at) =
            (run.round.session_start, self.exchange.asked_at.map_or(at, |(first, _)| first));
        let plausible = start.since(at).saturating_sub(CLOCK_ERROR_MAX)
            ..=start.since(asked_at) + CLOCK_ERROR_MAX;
        let can_sync = run.target.ts003.is_some();
        match answer {
            Ok(seconds) if plausible.contains(&Duration::from_secs(seconds.into())) => {
                self.mc_session_completed_at = Some(at);
                self.enter(DeviceState::Ready);
            }
            Ok(_) | Err(SessionError::StartMissed) if can_sync && self.may_repeat() => {
                self.continue_setup()
            }
            Err(SessionError::GroupUndefined) if self.may_repeat() => self.repeat_setup(run),
            Ok(_) if can_sync => self.fail(Notice::ClockStaysWrong),
            Ok(_) => self.fail(Notice::ClockWrongWithoutSync),
            Err(error) => self.fail(Notice::SessionRefused(error)),
        }
        self.exchange.needs_clock = can_sync && self.exchange.state.is_setup();
    }

    /// Returns by how much the device's SessionCnt must skip ahead.
    pub(super) fn handle_fragmentation_answer(
        &mut self,
        run: &Run,
        answer: fragmentation::Answer,
        at: WallTime,
    ) -> u16 {
        use fragmentation::Answer as A;
        match answer {
            A::Setup(error) if self.awaits(DeviceState::FragSessionSetup) => match error {
                None if run.target.asks_first_count => {
                    self.enter(DeviceState::FragSessionSetup);
                    self.exchange.needs_count = true;
                }
                None => {
                    self.frag_session_setup_completed_at = Some(at);
                    self.continue_setup();
                }
                // Another server has updated the device, or this one before a restore.
                Some(SetupError::Replay) if self.may_repeat() => {
                    self.exchange.keys = None;
                    self.continue_setup();
                    return 4_u16.pow(self.exchange.refusals.into());
                }
                Some(error) => self.fail(Notice::SetupRefused(error)),
            },
            A::Status(status) if self.exchange.needs_count && self.exchange.attempts > 0 => {
                self.exchange.first_count = Some(status.received);
                self.frag_session_setup_completed_at = Some(at);
                self.continue_setup();
            }
            A::Status(status) if self.awaits(DeviceState::FragStatus) => {
                self.handle_status(run, status, at)
            }
            A::Setup(_) | A::Status(_) => {}
        }
        0
    }

    fn handle_status(&mut self, run: &Run, status: Status, at: WallTime) {
        // What the device has said before the first fragment proves nothing.
        let is_stale = self.exchange.first_count == Some(status.received) && status.missing == 0;
        let (all, received) = (run.target.fragments, if is_stale { 0 } else { status.received });
        let missing = u16::from(status.missing).max(all.saturating_sub(received));
        // LoRaMac-node reports the fragments that it lost, even when it has restored them, and
        // SWL2001 one if it lost none. They stop counting then, which shows after a repair round.
        let may_be_whole = run.target.ts004.version == 1 && received >= all + missing
            || (received, missing) == (all, 1);
        let has_stopped = may_be_whole
            && run.round.went_out
            && self.mc_session_completed_at.is_some()
            && (self.fragments_received, self.fragments_missing) == (Some(received), Some(missing));
        let parity =
            u32::from(run.round.content.parity_before) + u32::from(run.round.content.parity);
        let sent_max = (u32::from(all) + parity) * (u32::from(run.round.number) + 1);
        if is_stale && status.received == all && self.exchange.was_empty {
            self.fail(Notice::CountUnchanged(all));
        } else if received == 0 && self.exchange.was_empty {
            self.fail(Notice::NoFragmentTwice { is_1_1: run.target.is_1_1 });
        } else if received == 0 {
            self.exchange.was_empty = true;
            self.forget_setup();
        } else if u32::from(received) > sent_max {
            self.fail(Notice::MoreFragmentsThanSent(received));
        } else if status.memory_error && missing > 0 {
            // LoRaMac-node keeps this bit from an earlier session.
            self.fail(Notice::NoMemoryToRestore);
        } else if status.mic_error {
            self.fail(Notice::WrongImageMic);
        } else if missing == 0 || has_stopped {
            self.complete(at);
        } else {
            self.enter(DeviceState::Incomplete);
        }
        self.frag_status_completed_at = Some(at);
        self.fragments_received = Some(received);
        self.fragments_missing = Some(if has_stopped { 0 } else { missing });
    }

    /// Call this when the attempts or the time for a request are used up.
    ///
    /// * `is_queued`: whether the last attempt is still in the device's queue.
    pub(super) fn handle_silence(
        &mut self,
        settings: &Settings,
        epoch: Option<SessionEpoch>,
        is_queued: bool,
    ) {
        let Some(request) = self.request() else { return };
        let state = self.exchange.state;
        let sent = self.exchange.attempts.saturating_sub(is_queued.into());
        let repairs = settings.status_request != StatusRequest::NoRequest;
        let is_under_way = self.exchange.has_answered && sent <= settings.unicast_max_retry_count;
        if let Some(room) = self.exchange.room {
            self.fail(Notice::RequestTooLong(request, room));
        } else if repairs && sent > 0 && self.awaits(DeviceState::McSession) {
            // Perhaps only the answer was lost. The status will tell.
            self.enter(DeviceState::Ready);
        } else if repairs && self.has_new_session(epoch) {
            self.forget_setup();
        } else if repairs && state.is_setup() && is_under_way {
            self.enter(DeviceState::Incomplete);
        } else if sent > 0 {
            self.fail(Notice::RequestUnanswered(request, sent));
        } else if is_queued {
            self.fail(Notice::RequestUnsent(request));
        } else {
            self.fail(Notice::NoUplinkInTime(request));
        }
    }
}
