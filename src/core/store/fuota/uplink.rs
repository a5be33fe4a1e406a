//! Gives an accepted uplink to the application layer packages. The application gets it, too.

use clock::Duration;
use lorawan::app_layer::{CommandError, clock_sync, multicast_setup};
use mac::AcceptUplink;

use super::model::Deployment;
use super::run::Run;
use crate::legacy::OldRule;
use crate::{Applied, Notice, State};

/// An uplink so soon after a request does not show that the request was lost.
const ANSWER_WAIT: Duration = Duration::from_secs(8);

impl State {
    pub(crate) fn app_layer_uplink(&mut self, uplink: &AcceptUplink, applied: &mut Applied) {
        let dev_eui = uplink.dev_eui;
        let asks_time = self.handle_clock_sync(uplink, applied).unwrap_or_else(|why| {
            self.warn_of_device(dev_eui, why, applied);
            false
        });
        let Some(deployment) = self.running_fuota_of(dev_eui).cloned() else { return };
        let Some(run) = &deployment.run else { return };
        let (id, epoch) = (deployment.id, self.session_epoch_of(dev_eui));
        let state_in =
            |state: &Self| state.fuota_devices.get(&(id, dev_eui)).map(|one| one.exchange.state);
        let before = state_in(self);
        self.change_fuota_device(&deployment, dev_eui, applied, |device| {
            device.handle_session(run, epoch);
            if asks_time {
                device.handle_app_time_req();
            }
        });
        if let Err(why) = self.handle_answers(&deployment, run, uplink, applied) {
            self.warn_of_device(dev_eui, Notice::UpdateUnreadable(why), applied);
        }
        let device = self.fuota_devices.get(&(id, dev_eui)).filter(|_| !uplink.late);
        if device.is_some_and(|one| self.is_request_due(&deployment, one, self.time(), ANSWER_WAIT))
        {
            self.send_request(&deployment, run, dev_eui, applied);
        }
        if state_in(self) != before {
            self.end_answered_jobs(id);
        }
    }

    /// Returns whether an AppTimeAns was queued.
    fn handle_clock_sync(
        &mut self,
        uplink: &AcceptUplink,
        applied: &mut Applied,
    ) -> Result<bool, Notice> {
        let profile =
            self.device(uplink.dev_eui).and_then(|one| self.device_profile(one.device_profile_id));
        let f_port = profile.and_then(|one| one.app_layer?.ts003).map(|package| package.f_port);
        let Some(f_port) = f_port.filter(|_| f_port == uplink.f_port && !uplink.late) else {
            return Ok(false);
        };
        let Some(request) =
            clock_sync::parse(&uplink.data).map_err(Notice::ClockSyncUnreadable)?.pop()
        else {
            return Ok(false);
        };
        // A device asks until it is answered, and would keep a wrong time for long.
        if uplink.received_at < mac::CLOCK_SET_AFTER
            && !self.is_under(OldRule::AnswersWithUnsetClock)
        {
            return Err(Notice::ClockSyncUnsetClock);
        }
        self.answer_app_time_req(uplink, f_port, request, applied)
            .map_err(Notice::ClockSyncNotQueued)?;
        Ok(true)
    }

    fn handle_answers(
        &mut self,
        deployment: &Deployment,
        run: &Run,
        uplink: &AcceptUplink,
        applied: &mut Applied,
    ) -> Result<(), CommandError> {
        let (dev_eui, now) = (uplink.dev_eui, self.time());
        // A frame that a node has buffered can be the answer of an earlier round.
        if uplink.late && uplink.received_at < run.phase_since {
            return Ok(());
        }
        if uplink.f_port == Some(run.target.ts005.f_port) {
            let epoch = self.session_epoch_of(dev_eui);
            for answer in multicast_setup::parse(&uplink.data)? {
                self.change_fuota_device(deployment, dev_eui, applied, |device| {
                    device.handle_multicast_answer(run, answer, (now, epoch));
                });
            }
        } else if uplink.f_port == Some(run.target.ts004.f_port) {
            for answer in deployment.fragmentation(run).parse(&uplink.data)? {
                let mut skip = 0;
                self.change_fuota_device(deployment, dev_eui, applied, |device| {
                    skip = device.handle_fragmentation_answer(run, answer, now);
                });
                self.raise_session_cnt(dev_eui, skip);
            }
        }
        Ok(())
    }
}
