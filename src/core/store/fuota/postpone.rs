//! Moves the timetables of running deployments when the cluster's time steps forward.
//!
//! A device that has accepted the session counts down to it by its own clock, so it still listens
//! at the right moment. The answer of any other device shows whether its clock must be set.

use clock::{Duration, WallTime};

use super::model::{Deployment, StatusRequest};
use super::timetable::BEACON_PERIOD;
use crate::{ClockStep, State};

impl State {
    pub(crate) fn postpone_fuota(&mut self, step: &ClockStep, by: Duration) {
        for one in self.fuota_deployments.clone().values().filter(|one| one.is_running()) {
            // A session from before the start may be over. Without a status nobody would notice.
            if one.settings.status_request != StatusRequest::NoRequest
                || one.started_at.is_some_and(|at| step.has_shown(at))
            {
                self.postpone_deployment(one, by);
            }
        }
    }

    fn postpone_deployment(&mut self, deployment: &Deployment, by: Duration) {
        let id = deployment.id;
        // A session begins with a whole second, and in class B with a beacon.
        let unit = if deployment.settings.is_class_b { BEACON_PERIOD.as_secs() } else { 1 };
        let rounded = Duration::from_secs(by.as_secs().next_multiple_of(unit));
        let postpone = |at: &mut WallTime| *at = at.saturating_add(rounded);
        self.change_run(id, |run| {
            run.phase_since = run.phase_since.saturating_add(by);
            postpone(&mut run.window.opens_at);
            postpone(&mut run.window.closes_at);
            postpone(&mut run.round.session_start);
            postpone(&mut run.round.first_fragment_at);
            postpone(&mut run.round.session_end);
            postpone(&mut run.round.expected_end);
        });
        self.change_fuota(id, |one| {
            one.started_at = one.started_at.map(|at| at.saturating_add(by));
            for job in one.jobs.iter_mut().filter(|job| job.completed_at.is_none()) {
                postpone(&mut job.scheduler_run_after);
            }
        });
        for dev_eui in self.fuota_devices(id).map(|one| one.dev_eui).collect::<Vec<_>>() {
            let Some(device) = self.fuota_devices.get_mut(&(id, dev_eui)) else { continue };
            postpone(&mut device.exchange.not_before);
            if let Some((first, last)) = &mut device.exchange.asked_at {
                (*first, *last) = (first.saturating_add(by), last.saturating_add(by));
            }
        }
        for f_cnt in self.multicast_queue(id).map(|(f_cnt, _)| f_cnt).collect::<Vec<_>>() {
            let Some(fragment) = self.multicast_items.get_mut(&(id, f_cnt)) else { continue };
            fragment.expires_at = fragment.expires_at.map(|at| at.saturating_add(rounded));
        }
    }
}
