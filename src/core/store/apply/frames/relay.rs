//! What an accepted uplink of a relay changes, beyond that of any device.

use lorawan::{MacCommand as _, NewEndDevice, UplinkMacCommand};
use mac::AcceptUplink;

use crate::apply::Applied;
use crate::apply::event_writer::EventWriter;
use crate::model::Tags;
use crate::{LogCode, LogLevel, Notice, State};

impl State {
    /// Gives the session of a relay its present devices, and the reports in an accepted uplink.
    pub(super) fn follow_relay(&mut self, uplink: &AcceptUplink, applied: &mut Applied) {
        let Some(relay) = self.device(uplink.dev_eui) else { return };
        let listed =
            self.devices_of_relay(relay).map(|(index, _, one)| (index, self.listed_device(one)));
        let (listed, now) = (listed.collect(), self.time());
        let report = |command| {
            let UplinkMacCommand::NotifyNewEndDeviceReq(report) = command else { return None };
            Some(report)
        };
        let commands = UplinkMacCommand::walk(&uplink.mac_commands).map_while(Result::ok);
        let reports: Vec<NewEndDevice> = commands.filter_map(report).collect();
        self.change_device(uplink.dev_eui, |relay| {
            let Some(session) = relay.sessions.current_mut() else { return };
            // A report that comes late says nothing about the list as it is now.
            let is_newest = session.uplink.last == Some(uplink.f_cnt);
            mac::transition::follow_relay(
                session,
                listed,
                if is_newest { &reports } else { &[] },
                now,
            );
        });
        let Some(relay) = self.devices.get(&uplink.dev_eui).cloned() else { return };
        let mut events = EventWriter::of(self, applied, &relay);
        for NewEndDevice { dev_addr, wor_snr_db, wor_rssi_dbm } in reports {
            let context = Tags::from([
                ("dev_addr".into(), dev_addr.to_string()),
                ("wor_snr".into(), wor_snr_db.to_string()),
                ("wor_rssi".into(), wor_rssi_dbm.to_string()),
            ]);
            events.log(
                LogLevel::Info,
                LogCode::RelayNewEndDevice,
                Notice::RelayHearsUntrusted,
                context,
            );
        }
    }
}
