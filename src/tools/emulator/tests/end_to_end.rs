//! End-to-end tests in which an uplink travels from a device to the server, and a downlink travels
//! back.

use std::net::SocketAddr;

use clock::{Duration, Instant};
use gateway::semtech::{GatewaySettings, Output, Server};
use lorawan::{
    DevEui, Downlink, DownlinkTiming, EU868, GatewayEui, JoinEui, Region, TxStatus, US915, Uplink,
};

use crate::tests::mock_server::{APP_KEY, DEV_ADDR, Network, SIGNAL};
use crate::{
    AppUplink, Concentrator, Device, DeviceConfig, DeviceEffect, Faults, Forwarder,
    ForwarderConfig, ForwarderEffect, GlobalConf, OnAir, Socket, Verdict,
};

const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([0xAA, 0x55, 0x5A, 0, 0, 0, 0, 1]);

fn address(socket: Socket) -> SocketAddr {
    let port = match socket {
        Socket::Up => 4_001,
        Socket::Down => 4_002,
    };
    SocketAddr::from(([192, 0, 2, 1], port))
}

struct Chain {
    now: Instant,
    device: Device,
    forwarder: Forwarder,
    server: Server,
    network: Network,
    /// An uplink that is still on the air.
    air: Option<OnAir>,
    /// The error statuses with which the forwarder refused downlinks. When the forwarder refuses a
    /// downlink, the mock network server retries it in RX2.
    failures: Vec<TxStatus>,
    effects: Vec<DeviceEffect>,
    last: Option<(Uplink, Vec<u8>)>,
}

impl Chain {
    /// * `counter`: the initial value of the concentrator's microsecond counter.
    fn new(region: &'static Region, channels: Option<Vec<u8>>, counter: u32) -> Self {
        let dev_eui = DevEui::from_be_bytes([7; 8]);
        let mut config =
            DeviceConfig::otaa(region, dev_eui, JoinEui::from_be_bytes([8; 8]), APP_KEY, [9; 32]);
        let list = channels.as_ref().and_then(|on| region.cf_list(&[], on.iter().copied()));
        config.channels = channels;
        let conf = GlobalConf::reference(region, Concentrator::Sx1302);
        let mut gateway = ForwarderConfig::new(GATEWAY, conf, [5; 32]);
        gateway.counter_at_zero = counter;
        let mut forwarder = Forwarder::new(gateway);
        forwarder.start(Instant::ZERO);
        let mut chain = Self {
            now: Instant::ZERO,
            device: Device::new(config),
            forwarder,
            server: Server::new(1),
            network: Network::new(region, list),
            air: None,
            failures: Vec::new(),
            effects: Vec::new(),
            last: None,
        };
        chain.settle();
        chain
    }

    /// Runs the simulated device, forwarder and server until the device is idle again, that is,
    /// until its receive windows have closed. Returns the events (`DeviceEffect`) that the device
    /// emitted, except for its transmissions.
    fn run(&mut self) -> Vec<DeviceEffect> {
        self.settle();
        while self.device.is_busy() {
            let air = self.air.as_ref().map(OnAir::ends_at);
            let device = self.device.poll_timeout().map(|(at, _)| at);
            let forwarder = self.forwarder.poll_timeout(self.now).map(|(at, _)| at);
            let server = self.server.poll_timeout().map(|(at, _)| at);
            let next = [air, device, forwarder, server].into_iter().flatten().min().unwrap();
            self.now = self.now.max(next);
            if let Some(frame) = self.air.take_if(|frame| frame.ends_at() <= self.now) {
                self.forwarder.handle_frame(self.now, &frame, SIGNAL);
            }
            // The forwarder starts a downlink at the exact moment when the receive window opens.
            // Run the forwarder's timers before the device's timers, so that the downlink is sent
            // first.
            self.forwarder.handle_timeout(self.now);
            self.server.handle_timeout(self.now);
            self.settle();
            self.device.handle_timeout(self.now);
            self.settle();
        }
        core::mem::take(&mut self.effects)
    }

    fn settle(&mut self) {
        loop {
            if let Some(effect) = self.device.poll_effect() {
                if let DeviceEffect::Transmit { frame, .. } = effect {
                    self.air = Some(frame);
                } else {
                    self.effects.push(effect);
                }
            } else if let Some(effect) = self.forwarder.poll_effect() {
                self.carry(effect);
            } else if let Some(output) = self.server.poll_output() {
                self.serve(output);
            } else {
                return;
            }
        }
    }

    fn carry(&mut self, effect: ForwarderEffect) {
        match effect {
            ForwarderEffect::Send { socket, bytes } => {
                self.server.handle_datagram(self.now, address(socket), &bytes, |_| {
                    gateway::GatewayKind::Registered
                });
            }
            ForwarderEffect::Transmit(frame) | ForwarderEffect::Beacon(frame) => {
                let received = self.device.handle_frame(&frame, SIGNAL);
                assert_eq!(received, Ok(()), "{frame:?}");
            }
            ForwarderEffect::Scheduled { .. } => {}
            ForwarderEffect::Dropped { why } => panic!("dropped: {why}"),
        }
    }

    fn serve(&mut self, output: Output) {
        match output {
            Output::Send { to, bytes } => {
                let socket = if to == address(Socket::Up) { Socket::Up } else { Socket::Down };
                self.forwarder.handle_datagram(self.now, socket, &bytes);
            }
            Output::Uplink(uplink) => {
                let phy = self.network.handle(&on_air(&uplink));
                self.answer(&uplink, phy.clone(), true);
                self.last = Some((uplink, phy));
            }
            Output::TxAck(ack) if ack.status == TxStatus::Ok => {}
            Output::TxAck(ack) => {
                self.failures.push(ack.status);
                self.forwarder.set_faults(Faults::default());
                if let Some((uplink, phy)) = self.last.take() {
                    self.answer(&uplink, phy, false);
                }
            }
            Output::Pulled { .. }
            | Output::StrayTxAck { .. }
            | Output::PathChanged { .. }
            | Output::Stat { .. } => {}
            other @ (Output::TxAckTimeout { .. }
            | Output::UnregisteredGateway { .. }
            | Output::DuplicateEui { .. }
            | Output::Refused { .. }) => panic!("{other:?}"),
        }
    }

    fn answer(&mut self, uplink: &Uplink, phy: Vec<u8>, rx1: bool) {
        let frame = on_air(uplink);
        let joining = self.network.received.is_empty();
        let down = self.network.in_window(&frame, phy, rx1, joining);
        let downlink = Downlink {
            downlink_id: 1,
            gateway: GATEWAY,
            phy_payload: down.phy_payload.clone(),
            timing: DownlinkTiming::Delay {
                tmst: uplink.tmst.unwrap(),
                delay: down.starts_at.since(frame.ends_at()),
            },
            frequency_hz: down.frequency_hz,
            modulation: down.modulation,
            eirp_dbm: 14,
            rf_chain: 0,
            antenna: 0,
            dev_addr: Some(DEV_ADDR),
            context: uplink.context.clone(),
            uplink_at: None,
            duty_cycle: None,
            second_window: None,
        };
        let settings = GatewaySettings::default();
        let (to, bytes) = self.server.send(self.now, &downlink, settings).unwrap();
        assert_eq!(to, address(Socket::Down));
        self.forwarder.handle_datagram(self.now, Socket::Down, &bytes);
    }
}

/// Rebuilds the frame that the device transmitted, using the data that the gateway reported.
fn on_air(uplink: &Uplink) -> OnAir {
    OnAir {
        phy_payload: uplink.phy_payload.clone(),
        frequency_hz: uplink.frequency_hz,
        modulation: uplink.modulation,
        inverted_polarity: false,
        eirp_dbm: 0,
        starts_at: uplink.received_at,
        airtime: Duration::ZERO,
    }
}

fn join_and_confirm(chain: &mut Chain) {
    chain.device.join(chain.now).unwrap();
    let effects = chain.run();
    assert!(matches!(effects.last(), Some(DeviceEffect::Joined { .. })), "{effects:?}");
    for fcnt in 0..3 {
        chain.device.send(chain.now, AppUplink::confirmed(1, &b"hello"[..])).unwrap();
        let accepted = DeviceEffect::Judged(Verdict::Accepted { fcnt });
        let done = DeviceEffect::Done { fcnt, acked: true, got_downlink: true };
        assert_eq!(chain.run(), [accepted, done]);
        assert_eq!(chain.network.received.last().unwrap().opened.payload, b"hello");
    }
}

#[test]
fn eu868_and_us915_join_and_confirm_through_gateway_and_dialect() {
    join_and_confirm(&mut Chain::new(&EU868, None, 0));
    join_and_confirm(&mut Chain::new(&US915, Some((8..16).chain([65]).collect()), 0));
}

#[test]
fn the_counter_may_wrap_in_every_window() {
    // Try several initial values for the gateway's microsecond counter. Each value makes the
    // microsecond counter wrap around shortly before one of the device's receive windows.
    for before_wrap_us in [6_000_000, 7_000_000, 9_000_000, 11_000_000] {
        let counter = u32::MAX - before_wrap_us;
        join_and_confirm(&mut Chain::new(&EU868, None, counter));
    }
}

#[test]
fn a_refused_rx1_is_answered_in_rx2() {
    let mut chain = Chain::new(&EU868, None, 0);
    join_and_confirm(&mut chain);
    let fail_status = TxStatus::TooEarly;
    chain.forwarder.set_faults(Faults { fail: 1.0, fail_status, ..Faults::default() });
    chain.device.send(chain.now, AppUplink::confirmed(1, &b"x"[..])).unwrap();
    let effects = chain.run();
    assert_eq!(
        effects.last(),
        Some(&DeviceEffect::Done { fcnt: 3, acked: true, got_downlink: true })
    );
    assert_eq!(chain.failures, [TxStatus::TooEarly]);
}
