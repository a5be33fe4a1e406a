//! Tells the MAC layer which devices of class B or C may be due a downlink.

use clock::Now;
use store::model::Device;
use store::{Change, Command, State, Update};

use crate::context::{Advance, Context};

/// Wakes the devices whose queue or session may have changed.
pub(crate) fn follow(cx: &mut Context, now: Now, advance: Advance<'_>) {
    let Advance::Entry { entry, applied } = advance else { return wake_all(cx, now) };
    if entry.proposals.iter().any(|proposal| changes_profile(&proposal.command)) {
        return wake_all(cx, now);
    }
    let changed = applied.changes.iter().filter_map(|change| {
        let (Change::Device(dev_eui) | Change::DeviceQueue(dev_eui)) = change else {
            return None;
        };
        Some(*dev_eui)
    });
    let heard = entry.proposals.iter().filter_map(|proposal| {
        let Command::AcceptUplink(uplink) = &proposal.command else { return None };
        Some(uplink.dev_eui)
    });
    let devices = changed.chain(heard).filter_map(|dev_eui| cx.state.device(dev_eui));
    for device in devices.filter(|device| has_class_b_c_items(&cx.state, device)) {
        cx.mac.wake_class_b_c(now.instant, device.dev_eui);
    }
}

/// Wakes all devices with queue items.
fn wake_all(cx: &mut Context, now: Now) {
    for device in cx.state.devices().filter(|device| has_class_b_c_items(&cx.state, device)) {
        cx.mac.wake_class_b_c(now.instant, device.dev_eui);
    }
}

pub(super) fn changes_profile(command: &Command) -> bool {
    if let Command::UpdateIfUnchanged { update, .. } | Command::PutWithEqualName(update) = command {
        return matches!(**update, Update::DeviceProfile(_));
    }
    matches!(command, Command::PutDeviceProfile(put) if put.must_exist != Some(false))
}

fn has_class_b_c_items(state: &State, device: &Device) -> bool {
    let profile = || state.device_profile(device.device_profile_id);
    !device.queue.is_empty()
        && profile()
            .is_some_and(|one| one.mac.class_c_timeout().is_some() || one.mac.class_b().is_some())
}
