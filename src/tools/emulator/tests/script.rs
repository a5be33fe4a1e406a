//! Lets a test play the network frame by frame, for LoRaWAN 1.0 and 1.1 and for all classes.

use clock::{Duration, Instant};
use lorawan::{
    DataMessage, DevAddr, DevEui, Direction, DownlinkMacCommand, FCtrl, Frame, JoinEui, Key,
    MacCommand as _, MicContext, Region, SessionCiphers, SessionKeys, UplinkMacCommand,
};

use crate::tests::mock_server::{APP_KEY, DEV_ADDR, SIGNAL};
use crate::{
    Activation, AppUplink, Device, DeviceConfig, DeviceEffect, DeviceStatus, Missed, OnAir,
    Verdict, airtime,
};

pub(super) const DEV_EUI: DevEui = DevEui::from_be_bytes([1, 2, 3, 4, 5, 6, 7, 8]);
pub(super) const JOIN_EUI: JoinEui = JoinEui::from_be_bytes([9, 8, 7, 6, 5, 4, 3, 2]);

pub(super) const fn key(byte: u8) -> Key {
    Key::from_bytes([byte; 16])
}

/// An unconfirmed downlink on FPort 1.
pub(super) fn message(dev_addr: DevAddr, fcnt: u32) -> DataMessage<'static> {
    DataMessage {
        direction: Direction::Down,
        confirmed: false,
        dev_addr,
        fctrl: FCtrl::default(),
        fcnt,
        f_opts: &[],
        f_port: Some(1),
        payload: b"on",
    }
}

pub(super) fn seal(keys: &SessionKeys, message: &DataMessage<'_>, conf_fcnt: u16) -> Vec<u8> {
    let context = MicContext { conf_fcnt, ..MicContext::default() };
    SessionCiphers::new(keys).seal(message, context).unwrap()
}

/// An uplink whose MIC is right.
pub(super) struct Heard {
    pub(super) fctrl: FCtrl,
    pub(super) commands: Vec<UplinkMacCommand>,
    pub(super) payload: Vec<u8>,
}

/// A device, and what its network knows.
#[derive(Clone)]
pub(super) struct Script {
    pub(super) device: Device,
    pub(super) now: Instant,
    pub(super) keys: SessionKeys,
    /// The counter of the downlink that the next ACK is for.
    pub(super) conf_fcnt: u16,
    pub(super) effects: Vec<DeviceEffect>,
    region: &'static Region,
    fcnt_down: u32,
}

impl Script {
    /// Starts with an ABP device of LoRaWAN 1.0.3 at DR3.
    pub(super) fn new(region: &'static Region, change: impl FnOnce(&mut DeviceConfig)) -> Self {
        let keys = SessionKeys::V1_0 { nwk_s_key: key(1), app_s_key: key(2) };
        let mut config = DeviceConfig::otaa(region, DEV_EUI, JOIN_EUI, APP_KEY, [3; 32]);
        config.activation = Activation::Abp { dev_addr: DEV_ADDR, keys: keys.clone() };
        config.data_rate = 3;
        change(&mut config);
        let (device, now) = (Device::new(config), Instant::from_secs(10));
        Self { device, now, keys, conf_fcnt: 0, effects: Vec::new(), region, fcnt_down: 0 }
    }

    pub(super) fn run_until(&mut self, until: Instant) {
        while let Some((at, _)) = self.device.poll_timeout().filter(|(at, _)| *at <= until) {
            self.device.handle_timeout(at);
        }
        self.effects.extend(core::iter::from_fn(|| self.device.poll_effect()));
        self.now = self.now.max(until);
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.run_until(self.now + Duration::from_secs(seconds));
    }

    pub(super) fn has(&self, status: DeviceStatus) -> bool {
        self.effects.contains(&DeviceEffect::Status(status))
    }

    pub(super) fn last_sent(&mut self) -> OnAir {
        self.wait(0);
        let sent = self.effects.iter().rev().find_map(|effect| {
            if let DeviceEffect::Transmit { frame, .. } = effect { Some(frame) } else { None }
        });
        sent.unwrap().clone()
    }

    pub(super) fn heard(&mut self) -> Heard {
        let frame = self.last_sent();
        let Ok(Frame::Data(data)) = Frame::parse(&frame.phy_payload) else { panic!("{frame:?}") };
        let context = MicContext {
            conf_fcnt: self.conf_fcnt,
            tx_dr: self.region.dr_of(frame.modulation, Direction::Up).unwrap(),
            tx_ch: self.region.uplink_channel_index(frame.frequency_hz, []).unwrap(),
        };
        let ciphers = SessionCiphers::new(&self.keys);
        assert!(ciphers.verify(&data, data.fcnt.into(), context));
        let opened = ciphers.open(&data, data.fcnt.into());
        let commands = UplinkMacCommand::walk(&opened.f_opts).map(Result::unwrap).collect();
        Heard { fctrl: data.fctrl, commands, payload: opened.payload }
    }

    fn finish_exchange(&mut self) {
        while self.device.is_busy() {
            self.wait(1);
        }
    }

    pub(super) fn uplink(&mut self) -> Heard {
        self.finish_exchange();
        self.device.send(self.now, AppUplink::default()).unwrap();
        self.heard()
    }

    pub(super) fn own_uplink(&mut self) -> &mut Self {
        self.finish_exchange();
        self.run_until(self.device.own_uplink_due().expect("an uplink is due"));
        self.device.send_own_uplink(self.now).unwrap();
        self
    }

    /// Transmits on a frequency and data rate, and runs to the end of the frame.
    pub(super) fn transmit(
        &mut self,
        starts_at: Instant,
        (frequency_hz, data_rate): (u32, u8),
        phy: Vec<u8>,
    ) -> Result<Verdict, Missed> {
        self.run_until(starts_at);
        let modulation = self.region.modulation(data_rate).unwrap();
        let frame = OnAir {
            airtime: airtime(modulation, u8::try_from(phy.len()).unwrap(), false),
            phy_payload: phy.into(),
            frequency_hz,
            modulation,
            inverted_polarity: true,
            eirp_dbm: 14,
            starts_at,
        };
        self.device.handle_frame(&frame, SIGNAL)?;
        self.run_until(frame.ends_at());
        let verdict = self.effects.iter().rev().find_map(|effect| {
            if let DeviceEffect::Judged(verdict) = effect { Some(*verdict) } else { None }
        });
        Ok(verdict.unwrap())
    }

    pub(super) fn in_rx2(&mut self, delay_s: u64, phy: Vec<u8>) -> Verdict {
        let at = self.last_sent().ends_at() + Duration::from_secs(delay_s);
        self.transmit(at, (self.region.rx2_frequency_hz, self.region.rx2_dr), phy).unwrap()
    }

    /// Answers the last uplink.
    pub(super) fn reply(&mut self, commands: &[DownlinkMacCommand], item: Option<(u8, &[u8])>) {
        self.fcnt_down += 1;
        let (fcnt, f_opts) = (self.fcnt_down, &DownlinkMacCommand::encode_all(commands));
        let (f_port, payload) = (item.map(|item| item.0), item.map_or(&[][..], |item| item.1));
        let message = DataMessage { f_opts, f_port, payload, ..message(DEV_ADDR, fcnt) };
        assert_eq!(self.in_rx2(2, seal(&self.keys, &message, 0)), Verdict::Accepted { fcnt });
    }

    /// The DeviceTimeAns for the last uplink, if the GPS time at [`Instant::ZERO`] is `zero_s`.
    pub(super) fn time_ans(&mut self, zero_s: u32) -> DownlinkMacCommand {
        let ticks = self.last_sent().ends_at().as_micros() * 256 / 1_000_000;
        let gps_seconds = zero_s + u32::try_from(ticks / 256).unwrap();
        DownlinkMacCommand::DeviceTimeAns { gps_seconds, fraction: ticks.to_le_bytes()[0] }
    }

    /// Sends a gateway's beacon, with GPS time equal to [`Instant`].
    pub(super) fn beacon(&mut self, time_s: u32, change: fn(&mut OnAir)) -> Result<(), Missed> {
        let starts_at = Instant::from_micros(u64::from(time_s) * 1_000_000 + 1_500);
        let mut frame = crate::BeaconConf::of(self.region).frame(time_s, starts_at);
        change(&mut frame);
        self.run_until(frame.starts_at);
        self.device.handle_frame(&frame, SIGNAL).map(|()| self.wait(0))
    }
}
