//! What buffered uplinks say of a device before the log has them: its session, class, gateways and
//! receive windows.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevEui, GatewayEui, MacCommand as _, UplinkMacCommand};

use crate::machine::buffer::sticky::has_sticky_answer;
use crate::machine::views::{Devices, SessionView};
use crate::transition::{GATEWAYS_MAX, apply_mac_answers, is_class_c, is_sticky, note_device_mode};
use crate::{AcceptUplink, AckedItem, ClassBCState, DeviceSession, SessionEpoch};

/// Beyond this number one device is forgotten until its next uplink.
const DEVICES_MAX: usize = crate::machine::SERVED_DEVICES_MAX;

#[derive(Debug)]
struct LastUplink {
    epoch: SessionEpoch,
    f_cnt: u32,
    at: WallTime,
    gateways: Vec<GatewayEui>,
    /// The latest DeviceModeInd of the session, with the counter of its uplink.
    mode: Option<(u32, UplinkMacCommand)>,
    /// The counter and the MAC commands of the session's latest uplink with a sticky answer.
    sticky: Option<(u32, Bytes)>,
    acked_item: Option<AckedItem>,
}

/// The last buffered uplink of each device. A restart rebuilds it from the buffer.
#[derive(Debug, Default)]
pub(crate) struct LastUplinks(BTreeMap<DevEui, LastUplink>);

impl LastUplinks {
    pub(crate) fn note(&mut self, uplink: &AcceptUplink) {
        let AcceptUplink { dev_eui, session_epoch: epoch, f_cnt, received_at: at, .. } = *uplink;
        let known = self.0.get(&dev_eui);
        if known.is_some_and(|one| if one.epoch == epoch { one.f_cnt > f_cnt } else { one.at > at })
        {
            return;
        }
        let mode = UplinkMacCommand::walk(&uplink.mac_commands)
            .map_while(Result::ok)
            .filter(|one| matches!(one, UplinkMacCommand::DeviceModeInd { .. }))
            .last()
            .map(|command| (f_cnt, command))
            .or_else(|| known.filter(|one| one.epoch == epoch)?.mode);
        let sticky = has_sticky_answer(uplink)
            .then(|| (f_cnt, uplink.mac_commands.clone()))
            .or_else(|| known.filter(|one| one.epoch == epoch)?.sticky.clone());
        if known.is_none() && self.0.len() >= DEVICES_MAX {
            self.0.pop_first();
        }
        let mut gateways = Vec::new();
        for reception in uplink.receptions.iter().filter(|one| one.is_direct()) {
            if gateways.len() < GATEWAYS_MAX && !gateways.contains(&reception.gateway) {
                gateways.push(reception.gateway);
            }
        }
        let acked_item = uplink.acked_item;
        self.0.insert(dev_eui, LastUplink { epoch, f_cnt, at, gateways, mode, sticky, acked_item });
    }

    pub(crate) fn heard_at(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<WallTime> {
        self.0.get(&dev_eui).filter(|one| one.epoch == epoch).map(|one| one.at)
    }

    pub(super) fn acked_item(&self, dev_eui: DevEui) -> Option<AckedItem> {
        self.0.get(&dev_eui)?.acked_item
    }

    /// Returns the session as it is at the uplink `f_cnt`, if a buffered sticky answer has changed
    /// it and the log does not know that yet.
    pub(crate) fn with_sticky_answers(
        &self,
        view: &SessionView<'_>,
        f_cnt: u32,
    ) -> Option<DeviceSession> {
        let last = self.0.get(&view.dev_eui).filter(|one| one.epoch == view.session.epoch)?;
        let (answered_in, commands) = last.sticky.as_ref()?;
        if f_cnt < *answered_in || view.session.uplink.last >= Some(*answered_in) {
            return None;
        }
        let commands = UplinkMacCommand::walk(commands).map_while(Result::ok);
        let answers: Vec<_> = commands.filter(|one| is_sticky(*one)).collect();
        let mut session = view.session.clone();
        apply_mac_answers(&mut session, view.profile, &answers, last.at);
        (session.pending != view.session.pending).then_some(session)
    }

    /// Returns the session that a device has, and a copy that follows its buffered uplinks.
    pub(super) fn session<'a>(
        &self,
        devices: &'a impl Devices,
        dev_eui: DevEui,
    ) -> Option<(SessionView<'a>, DeviceSession)> {
        let joined = devices.latest_join(dev_eui);
        let heard = self.0.get(&dev_eui).and_then(|last| {
            let view = devices.session(dev_eui, last.epoch)?;
            let is_latest = joined.is_none_or(|(epoch, at)| epoch == last.epoch || at < last.at);
            (is_latest && view.session.uplink.last < Some(last.f_cnt)).then_some((view, last))
        });
        let Some((view, last)) = heard else {
            let view = joined.and_then(|(epoch, _)| devices.session(dev_eui, epoch));
            let view = view.or_else(|| devices.current_session(dev_eui))?;
            return Some((view, view.session.clone()));
        };
        let answered = self.with_sticky_answers(&view, last.f_cnt);
        let mut session = answered.unwrap_or_else(|| view.session.clone());
        if let Some((f_cnt, command)) = last.mode
            && session.mac_version.is_1_1()
            && session.uplink.last < Some(f_cnt)
        {
            note_device_mode(&mut session, &[command]);
        }
        session.uplink.last = Some(last.f_cnt);
        let state = is_class_c(&session, view.profile)
            .then(|| ClassBCState { gateways: last.gateways.clone(), ..ClassBCState::default() });
        session.link.get_or_insert_default().class_b_c = state;
        Some((view, session))
    }
}
