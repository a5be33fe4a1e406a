//! Moves or deletes a batch of devices: all of them, or none.

use lorawan::DevEui;
use planted_bugs::Bug;

use crate::apply::{Applied, ApplyResult};
use crate::limits::DEVICE_BATCH_MAX;
use crate::{Id, Put, Refusal, Reply, State};

impl State {
    pub(crate) fn move_devices(
        &mut self,
        devices: &[(DevEui, Id)],
        application: Option<Id>,
        profile: Option<Id>,
        applied: &mut Applied,
    ) -> ApplyResult {
        if planted_bugs::planted(Bug::BatchHalfDone) && devices.len() > 1 {
            for one in devices.chunks(1) {
                self.move_devices(one, application, profile, applied)?;
            }
            return Ok(Reply::Done);
        }
        self.check_batch(devices)?;
        let mut puts = Vec::with_capacity(devices.len());
        for (dev_eui, _) in devices {
            let mut value = self.need_device(*dev_eui)?.clone();
            value.application_id = application.unwrap_or(value.application_id);
            value.device_profile_id = profile.unwrap_or(value.device_profile_id);
            self.check_registration(&value)?;
            puts.push(Put { must_exist: Some(true), value });
        }
        for put in &puts {
            self.put_device(put, applied)?;
        }
        Ok(Reply::Done)
    }

    pub(crate) fn delete_device_batch(
        &mut self,
        devices: &[(DevEui, Id)],
        applied: &mut Applied,
    ) -> ApplyResult {
        self.check_batch(devices)?;
        for (dev_eui, _) in devices {
            self.remove_device(*dev_eui, applied);
        }
        Ok(Reply::Done)
    }

    /// Checks that each device is still in the application for which the proposer has checked the
    /// caller's rights. The caller's report would be wrong if such a device were skipped.
    fn check_batch(&self, devices: &[(DevEui, Id)]) -> Result<(), Refusal> {
        if devices.len() > DEVICE_BATCH_MAX {
            let text = format!("{} devices, at most {DEVICE_BATCH_MAX} at once", devices.len());
            return Err(Refusal::LimitReached(text));
        }
        for (dev_eui, application) in devices {
            if self.device(*dev_eui).map(|one| one.application_id) != Some(*application) {
                return Err(Refusal::InUse(format!(
                    "device {dev_eui} has just been moved or deleted, and nothing was written: \
                     try again"
                )));
            }
        }
        Ok(())
    }
}
