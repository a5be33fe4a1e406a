//! A simulated relay of TS011: its two lists, and which frames it forwards.
//!
//! The wake-on-radio exchange is left out. Its result is that a data frame passes only if the
//! trusted list has the address and the key of its session. The limits on forwarding are ignored.
//!
//! Source: Lora-net/SWL2001, `relay_rx.c` and `relay_rx_mac_parser.c`.

use std::collections::BTreeMap;

use clock::Duration;
use lorawan::{
    Aes, DevAddr, DownlinkMacCommand as Down, FilterAction, FilterRule, JoinRequest, Key,
    MacCommand as _, NewEndDevice, RELAY_F_PORT, SessionCiphers, SessionKeys, UplinkMacCommand,
};

use crate::device::Device;
use crate::session::Session;

/// From the end of an end device's uplink to the window in which its relay repeats the answer.
pub const RXR_DELAY: Duration = Duration::from_secs(18);

/// What a device has to do with relays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayRole {
    /// It forwards the frames of others on FPort 226.
    Relay,
    /// It hears only its relay, and so opens RXR in place of RX1 and RX2.
    EndDevice,
}

/// What the network has told a relay in its session.
#[derive(Clone, Debug, Default)]
pub(crate) struct RelayLists {
    is_enabled: bool,
    trusted: BTreeMap<u8, (DevAddr, Key)>,
    rules: BTreeMap<u8, FilterRule>,
}

const fn network_key(keys: &SessionKeys) -> &Key {
    let (SessionKeys::V1_0 { nwk_s_key: key, .. } | SessionKeys::V1_1 { nwk_s_enc_key: key, .. }) =
        keys;
    key
}

impl Device {
    /// Returns the ciphers of a frame. A relay has the network key on FPort 226.
    pub(crate) fn relay_ciphers(&self, f_port: Option<u8>) -> Option<SessionCiphers> {
        let is_meant = f_port == Some(RELAY_F_PORT) && self.config.relay == Some(RelayRole::Relay);
        let mut keys = self.session.as_ref().filter(|_| is_meant)?.keys.clone();
        let network_key = network_key(&keys).clone();
        let (SessionKeys::V1_0 { app_s_key, .. } | SessionKeys::V1_1 { app_s_key, .. }) = &mut keys;
        *app_s_key = network_key;
        Some(SessionCiphers::new(&keys))
    }

    /// Accepts a request of TS011. A device without a role in it does not know these.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others need no more than an answer")]
    pub(crate) fn execute_relay_command(&mut self, command: &Down) {
        let Some(session) = self.session.as_mut().filter(|_| self.config.relay.is_some()) else {
            return;
        };
        let lists = &mut session.relay;
        let status: &[u8] = match command {
            Down::RelayConfReq(conf) => {
                lists.is_enabled = conf.enabled;
                &[0x3F]
            }
            Down::EndDeviceConfReq(_) => &[0x0F],
            Down::FilterListReq(rule) => {
                lists.rules.insert(rule.index, *rule);
                &[0x07]
            }
            Down::UpdateUplinkListReq(entry) => {
                lists.trusted.insert(entry.index, (entry.dev_addr, entry.root_wor_s_key.clone()));
                &[]
            }
            Down::CtrlUplinkListReq { index, remove } => {
                lists.trusted.retain(|other, _| !(*remove && other == index));
                &[0x01, 0, 0, 0, 0]
            }
            _ => &[],
        };
        let answer = [&[command.cid()], status].concat();
        session.answers.extend(UplinkMacCommand::walk(&answer).map_while(Result::ok));
    }

    fn relay_lists(&self) -> Option<&RelayLists> {
        self.session.as_ref().map(|session| &session.relay).filter(|lists| lists.is_enabled)
    }

    /// Returns whether this relay listens for end devices.
    pub fn is_relaying(&self) -> bool {
        self.relay_lists().is_some()
    }

    /// Returns whether its filter list lets a join-request pass. The longest rule counts.
    pub fn admits(&self, request: &JoinRequest) -> bool {
        let euis = [request.join_eui.to_be_bytes(), request.dev_eui.to_be_bytes()];
        self.relay_lists().is_some_and(|lists| {
            let rules = lists.rules.values().filter(|rule| rule.action != FilterAction::NoRule);
            let fitting = rules.filter(|rule| euis.as_flattened().starts_with(rule.eui()));
            let longest = fitting.max_by_key(|rule| rule.eui().len());
            longest.is_none_or(|rule| rule.action == FilterAction::Forward)
        })
    }

    /// Returns whether its trusted list has the session of an end device.
    pub fn trusts(&self, end_device: &Self) -> bool {
        let Some(Session { dev_addr, keys, .. }) = &end_device.session else { return false };
        let mut block = [0; 16];
        block[0] = 1;
        let entry = (*dev_addr, Key::from_bytes(Aes::new(network_key(keys)).encrypt_block(block)));
        self.relay_lists().is_some_and(|lists| lists.trusted.values().any(|it| *it == entry))
    }

    /// Puts a NotifyNewEndDeviceReq into the next uplink, unless one waits there.
    pub fn report_end_device(&mut self, dev_addr: DevAddr) {
        let Some(Session { answers, .. }) = &mut self.session else { return };
        if !answers.iter().any(|it| matches!(it, UplinkMacCommand::NotifyNewEndDeviceReq(_))) {
            let report = NewEndDevice { dev_addr, wor_snr_db: -7, wor_rssi_dbm: -118 };
            answers.push(UplinkMacCommand::NotifyNewEndDeviceReq(report));
        }
    }
}
