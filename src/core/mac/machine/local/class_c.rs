//! Sends local items to class C devices, with the timers and the turns of the log's items.

use clock::{Instant, Now};
use lorawan::DevEui;

use crate::machine::Mac;
use crate::machine::answer::downlink::DownlinkContent;
use crate::machine::effect::LogLevel;
use crate::machine::error::LogCode;
use crate::machine::send::class_b_c::{NextWindow, SEND_WITHIN, SOON, Stage, gateways};
use crate::machine::views::{Devices, SessionView};
use crate::transition::{BEGINS_WITHIN, class_b_c_airtime, is_channel_in_doubt};
use crate::{DeviceClass, Owner};

const NO_F_CNT: &str =
    "downlinks wait for the quorum: this node has no frame counter left for the device";

impl Mac {
    /// Does what is due for a device of any class. Returns when to look at it again.
    pub(crate) fn serve_local(
        &mut self,
        now: Now,
        devices: &impl Devices,
        dev_eui: DevEui,
        stage: Stage,
    ) -> Option<(Instant, Stage)> {
        let len = self.local.unfrozen(dev_eui)?.first_open()?.content.data.len();
        let later = self.class_b_c.look_again_at(now.instant);
        let known = self.last_uplinks.session(devices, dev_eui);
        // A node that is still starting has not read its uplinks, and its ranges may become void.
        let serves_alone = self.buffer.quorum_since.is_none() && devices.is_serving();
        let Some((view, session)) = known.filter(|_| serves_alone) else {
            return Some((later, Stage::Waiting));
        };
        // An uplink in progress may have the acknowledgement. A device that asks to join has left
        // its session, seconds before this node answers it.
        if self.is_in_windows(now.instant, dev_eui) || self.flows.has_join(dev_eui) {
            return Some((now.instant + SOON, Stage::Waiting));
        }
        let view = SessionView { session: &session, ..view };
        let timeout = view.profile.class_c_timeout().filter(|_| session.class() == DeviceClass::C);
        let on_air = BEGINS_WITHIN + class_b_c_airtime(&session, view.profile, len);
        self.time_out_local(now.wall, dev_eui, timeout.map(|timeout| on_air + timeout));
        if self.local.queued(dev_eui) > 0 && self.track_ahead(dev_eui, &session) == 0 {
            let told = Stage::Deferred { is_unreachable: false };
            if stage != told {
                self.log(now, dev_eui, LogLevel::Warning, LogCode::FCntDown, NO_F_CNT.to_owned());
            }
            return Some((later, told));
        }
        let is_owner = devices.session_owner(dev_eui, session.epoch) == Owner::Local;
        let can_send = is_owner && timeout.is_some() && !is_channel_in_doubt(&session);
        let next = if can_send { self.send_local(now, devices, &view, stage) } else { None };
        next.or(Some((later, Stage::Waiting)))
    }

    /// Sends the next item, if there is one. Returns what it waits for instead.
    fn send_local(
        &mut self,
        now: Now,
        devices: &impl Devices,
        view: &SessionView<'_>,
        stage: Stage,
    ) -> Option<(Instant, Stage)> {
        let next = NextWindow::next(now, view, 0)?;
        let item = self.next_local_item(now.wall, devices, view, next.window.payload_max)?;
        if let Some(wait) = self.await_turn(now, devices, view, (next, item.data.len()), stage) {
            return Some(wait);
        }
        let f_pending = self.local.queued(view.dev_eui) > 1;
        let content = DownlinkContent { item: Some(item), f_pending, ..Default::default() };
        match self.compose_class_b_c(devices, view, &content) {
            Ok(mut frame) => {
                let candidate = |one| next.candidate(devices, one, now.instant + SEND_WITHIN);
                frame.candidates = gateways(devices, view).into_iter().map(candidate).collect();
                // The answer to a repeated uplink needs a counter above this one.
                self.downlinks.forget(view.dev_eui);
                self.send(now, frame);
            }
            Err(why) => self.not_sent(now, view.dev_eui, why),
        }
        None
    }
}
