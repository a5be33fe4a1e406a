//! A relay, and the sessions of end devices, which a test drives frame by frame.
//!
//! Source: Lora-net/SWL2001, `relay_rx.c` and `relay_rx_mac_parser.c`. The wake-on-radio exchange
//! is left out: its result is that the relay needs an entry with the device's address and key.

use std::collections::BTreeMap;

use lorawan::{
    Aes, DataMessage, DevAddr, DevNonce, Direction, DownlinkMacCommand as Down, FCtrl,
    FilterAction, FilterRule, ForwardUplinkReq, Frame, Key, MacCommand as _, MicContext,
    NewEndDevice, SessionCiphers, SessionKeys, UplinkMacCommand as Up,
};
use tests::traffic;

use super::hotspot::Hotspot;

/// What a downlink has brought.
pub(super) struct Received {
    pub(super) ack: bool,
    pub(super) f_port: Option<u8>,
    pub(super) payload: Vec<u8>,
    pub(super) commands: Vec<Down>,
}

pub(super) struct Session {
    pub(super) dev_addr: DevAddr,
    keys: SessionKeys,
    pub(super) f_cnt_up: u32,
    /// The last NFCntDown and AFCntDown.
    last_down: [Option<u32>; 2],
}

impl Session {
    pub(super) const fn new(dev_addr: DevAddr, keys: SessionKeys) -> Self {
        Self { dev_addr, keys, f_cnt_up: 0, last_down: [None; 2] }
    }

    pub(super) fn of_join_accept(device: u32, dev_nonce: u16, bytes: &[u8]) -> Self {
        let Ok(Frame::JoinAccept(frame)) = Frame::parse(bytes) else { panic!("{bytes:02x?}") };
        let key = traffic::key(device);
        let accept = frame.decrypt(&Aes::new(&key));
        assert!(accept.verify_1_0(&Aes::new(&key)));
        let accept = accept.fields().unwrap();
        let (nonce, net_id) = (accept.join_nonce, accept.net_id);
        Self::new(
            accept.dev_addr,
            lorawan::derive_session_1_0(&key, nonce, net_id, DevNonce(dev_nonce)),
        )
    }

    const fn network_key(&self) -> &Key {
        match &self.keys {
            SessionKeys::V1_0 { nwk_s_key: key, .. }
            | SessionKeys::V1_1 { nwk_s_enc_key: key, .. } => key,
        }
    }

    fn ciphers(&self, f_port: Option<u8>) -> SessionCiphers {
        let mut keys = self.keys.clone();
        let (SessionKeys::V1_0 { app_s_key, .. } | SessionKeys::V1_1 { app_s_key, .. }) = &mut keys;
        if f_port == Some(226) {
            *app_s_key = self.network_key().clone();
        }
        SessionCiphers::new(&keys)
    }

    /// Builds the next uplink, for DR5 on the first channel.
    pub(super) fn uplink(
        &mut self,
        confirmed: bool,
        f_opts: &[Up],
        (f_port, payload): (u8, &[u8]),
    ) -> Vec<u8> {
        let message = DataMessage {
            direction: Direction::Up,
            confirmed,
            dev_addr: self.dev_addr,
            fctrl: FCtrl::default(),
            fcnt: self.f_cnt_up,
            f_opts: &Up::encode_all(f_opts),
            f_port: Some(f_port),
            payload,
        };
        self.f_cnt_up += 1;
        let context = MicContext { tx_dr: 5, ..MicContext::default() };
        self.ciphers(Some(f_port)).seal(&message, context).unwrap()
    }

    /// Panics at a wrong MIC, and at a counter that has not risen.
    pub(super) fn receive(&mut self, bytes: &[u8]) -> Received {
        let Ok(Frame::Data(frame)) = Frame::parse(bytes) else { panic!("{bytes:02x?}") };
        let (f_cnt, ciphers) = (u32::from(frame.fcnt), self.ciphers(frame.f_port));
        let conf_fcnt = if frame.fctrl.ack { u16::try_from(self.f_cnt_up - 1).unwrap() } else { 0 };
        assert!(ciphers.verify(&frame, f_cnt, MicContext { conf_fcnt, ..MicContext::default() }));
        let counts_apart = matches!(self.keys, SessionKeys::V1_1 { .. }) && frame.f_port > Some(0);
        let last = self.last_down[usize::from(counts_apart)].replace(f_cnt);
        assert!(last < Some(f_cnt), "the counter {f_cnt} follows {last:?}");
        let opened = ciphers.open(&frame, f_cnt);
        let block = if frame.f_port == Some(0) { &opened.payload } else { &opened.f_opts };
        let commands = Down::walk(block).map(Result::unwrap).collect();
        Received { ack: frame.fctrl.ack, f_port: frame.f_port, payload: opened.payload, commands }
    }
}

/// The payload with which a relay forwards a frame that it has heard at DR3.
pub(super) fn forwarded(phy_payload: &[u8]) -> Vec<u8> {
    let (snr_db, rssi_dbm, frequency_hz) = (-7, -118, 868_300_000);
    ForwardUplinkReq { dr: 3, snr_db, rssi_dbm, wor_channel: 0, frequency_hz, phy_payload }.encode()
}

pub(super) struct Relay {
    pub(super) gateway: Hotspot,
    pub(super) session: Session,
    pub(super) is_enabled: bool,
    pub(super) trusted: BTreeMap<u8, (DevAddr, Key)>,
    rules: BTreeMap<u8, FilterRule>,
    answers: Vec<Up>,
    tmst: u32,
}

impl Relay {
    pub(super) fn new(gateway: Hotspot, session: Session) -> Self {
        let (trusted, rules) = (BTreeMap::new(), BTreeMap::new());
        Self { gateway, session, is_enabled: false, trusted, rules, answers: Vec::new(), tmst: 0 }
    }

    /// Lets the gateway report a frame, ten seconds after the last by its counter.
    pub(super) fn air(&mut self, frame: &[u8]) {
        self.tmst += 10_000_000;
        self.gateway.push(self.tmst, frame);
    }

    /// Joins, and forgets all that it was told.
    pub(super) fn join(mut self, device: u32, dev_nonce: u16) -> Self {
        self.air(&traffic::join_request(device, dev_nonce));
        let session = Session::of_join_accept(device, dev_nonce, &self.gateway.downlink());
        Self { tmst: self.tmst, ..Self::new(self.gateway, session) }
    }

    pub(super) fn send(&mut self, confirmed: bool, content: (u8, &[u8])) {
        let frame = self.session.uplink(confirmed, &std::mem::take(&mut self.answers), content);
        self.air(&frame);
    }

    fn receive(&mut self) -> Received {
        let received = self.session.receive(&self.gateway.downlink());
        received.commands.iter().for_each(|command| self.execute(command));
        received
    }

    /// Sends confirmed uplinks until the server asks nothing more.
    pub(super) fn settle(&mut self) {
        for _ in 0..20 {
            self.send(true, (1, &[]));
            if self.receive().commands.is_empty() {
                return;
            }
        }
        panic!("the server does not stop asking");
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "its profile asks for nothing else")]
    fn execute(&mut self, command: &Down) {
        let payload: &[u8] = match command {
            Down::RelayConfReq(conf) => {
                self.is_enabled = conf.enabled;
                &[0x3F]
            }
            Down::FilterListReq(rule) => {
                self.rules.insert(rule.index, *rule);
                &[0x07]
            }
            Down::UpdateUplinkListReq(entry) => {
                assert_ne!(entry.reload_rate, 0, "it would forward nothing");
                self.trusted.insert(entry.index, (entry.dev_addr, entry.root_wor_s_key.clone()));
                &[]
            }
            Down::CtrlUplinkListReq { index, remove: true } => {
                self.trusted.remove(index);
                &[0x01, 0, 0, 0, 0]
            }
            Down::ConfigureFwdLimitReq(_) | Down::RxTimingSetupReq { .. } => &[],
            Down::NewChannelReq { .. } => &[0x03],
            other => panic!("{other:?}"),
        };
        self.answers.extend(Up::walk(&[&[command.cid()], payload].concat()).map(Result::unwrap));
    }

    /// Returns whether the filter list lets the join-requests of a device pass.
    pub(super) fn admits(&self, device: u32) -> bool {
        let request = traffic::join_request(device, 1);
        let Ok(Frame::JoinRequest(request)) = Frame::parse(&request) else { unreachable!() };
        let euis = [request.fields.join_eui.to_be_bytes(), request.fields.dev_eui.to_be_bytes()];
        let rules = self.rules.values().filter(|rule| rule.action != FilterAction::NoRule);
        let fitting = rules.filter(|rule| euis.as_flattened().starts_with(rule.eui()));
        fitting
            .max_by_key(|rule| rule.eui().len())
            .is_none_or(|it| it.action == FilterAction::Forward)
    }

    /// Takes a wake-on-radio frame. Returns whether it trusts the device, and else reports it.
    pub(super) fn wake(&mut self, device: &Session) -> bool {
        let mut block = [0; 16];
        block[0] = 1;
        let key = Key::from_bytes(Aes::new(device.network_key()).encrypt_block(block));
        if self.trusted.values().any(|entry| *entry == (device.dev_addr, key.clone())) {
            return self.is_enabled;
        }
        let report = NewEndDevice { dev_addr: device.dev_addr, wor_snr_db: -7, wor_rssi_dbm: -118 };
        self.answers.push(Up::NotifyNewEndDeviceReq(report));
        self.send(true, (1, &[]));
        self.receive();
        false
    }

    /// Forwards a frame, and returns the answer that it would repeat in RXR.
    pub(super) fn forward(&mut self, frame: &[u8]) -> Vec<u8> {
        self.send(false, (226, &forwarded(frame)));
        let received = self.receive();
        assert_eq!(received.f_port, Some(226));
        received.payload
    }
}
