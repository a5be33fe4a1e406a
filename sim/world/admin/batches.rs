//! Moves and deletes devices in batches (invariant S25).

use std::ops::Range;
use std::time::Duration;

use api::wire::{DevicesDelete, DevicesMove, ListQuery};
use api::{ApiError, Operation, Outcome, ops};
use lorawan::DevEui;

use super::{Admin, RETRY_AFTER, device};
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{AdminStep, CallOutcome};
use crate::runtime::sleep_virtual;
use crate::sometimes;

/// How often an administrator tries to list the devices of a batch.
const LISTS_MAX: u32 = 5;

impl Admin {
    /// Registers three devices without a radio. Moves or deletes them, while another call deletes
    /// the second one, and looks what became of the other two.
    pub(super) async fn change_batch(&mut self) {
        let (name, is_move) = (format!("{}/", self.round_name()), self.rng.chance(0.5));
        let euis = [1, 2, 3].map(|last| format!("ad{:02x}{:010x}0{last}", self.number, self.round));
        let target = self.target();
        for eui in &euis {
            let reply = target.call(ops::CreateDevice(device(eui, &format!("{name}{eui}"))).into());
            let reply = reply.await;
            if self.outcome("S25", &reply) != CallOutcome::Done {
                return;
            }
        }
        let (dev_euis, application_id) = (euis.to_vec(), self.shared.destination.clone());
        let batch: Operation = if is_move {
            ops::MoveDevices(DevicesMove { dev_euis, application_id, ..Default::default() }).into()
        } else {
            ops::DeleteDevices(DevicesDelete { dev_euis, ..Default::default() }).into()
        };
        let [reply, _] = self.race([batch, ops::DeleteDevice(euis[1].clone()).into()]).await;
        sometimes!(self.record, Mark::BatchConflict, matches!(reply, Err(ApiError::Conflict(_))));
        sometimes!(self.record, Mark::BatchChanged, reply.is_ok());
        let outcome = self.outcome("S25", &reply);
        let query = ListQuery { search: name.clone(), limit: 3, ..ListQuery::default() };
        for _ in 0..LISTS_MAX {
            let listed = self.target().call(ops::ListDevices(query.clone()).into()).await;
            self.outcome("S25", &listed);
            let Ok(Outcome::Devices(list)) = listed else { continue };
            let changed = [&euis[0], &euis[2]].map(|eui| {
                let found = list.result.iter().find(|one| one.dev_eui == *eui);
                found.map_or(!is_move, |one| one.application_id == self.shared.destination)
            });
            return self.report(AdminStep::Batch { name, outcome, changed });
        }
    }

    /// Deletes devices that have a radio, and repeats the call until it is acknowledged.
    pub(super) async fn delete_active(
        mut self,
        devices: Vec<DevEui>,
        at: Range<Duration>,
        end: Duration,
    ) {
        sleep_virtual(self.rng.between(&at)).await;
        let dev_euis = devices.iter().map(DevEui::to_string).collect();
        let delete =
            Operation::from(ops::DeleteDevices(DevicesDelete { dev_euis, ..Default::default() }));
        while virtual_now() < end {
            let reply = self.target().call(delete.clone()).await;
            if self.outcome("S25", &reply) == CallOutcome::Done {
                self.record.hit(Mark::ActiveDevicesDeleted);
                return self.report(AdminStep::Deleted(devices));
            }
            sleep_virtual(RETRY_AFTER).await;
        }
    }
}
