//! Runs simulated gateways and devices on real UDP sockets and a real clock, for `tern demo` and
//! the integration tests. The crate `emulator` contains the state machines of the gateways and
//! devices.
//!
//! One thread runs all simulated gateways and devices, and simulates the radio links between them.
//! The simulated gateways receive an uplink at the end of its transmission. The simulated devices
//! receive a downlink at the beginning of its transmission. The caller controls the simulation
//! through a [`Fleet`] handle, for example to make a device join the network or send an uplink. The
//! caller receives a [`FleetEvent`] for everything that happens in the simulation. A device that
//! runs on another LoRaWAN stack can also use the simulated gateways. To connect an external
//! device, pass its uplinks to [`Fleet::transmit`]. To receive that device's downlinks, watch for
//! [`FleetEvent::Transmitted`] events, which report the gateways' transmissions.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::thread::JoinHandle;

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant, Now};
use emulator::{
    AppUplink, Device, DeviceConfig, DeviceEffect, ForwarderConfig, OnAir, SendError, Signal,
    Socket,
};
use lorawan::{DevEui, GatewayEui, TxStatus};
use runtime::SystemClock;
use tokio::sync::mpsc;

use crate::connection::News;
use crate::fleet_gateway::{Datagram, Gateway};

/// Capacity of the simulation thread's request queue, and also of its datagram queue.
const QUEUE_MAX: usize = 1_024;
/// Maximum time that the simulation thread sleeps when no work is scheduled.
const IDLE: Duration = Duration::from_secs(1);
/// The signal strength reported for all downlinks, and for uplinks that the caller injects with
/// `Fleet::transmit`.
const NEAR: Signal = Signal { rssi_dbm: -57, snr_ddb: 95 };

/// A simulated device and its signal strength at each gateway.
#[derive(Clone, Debug)]
pub struct FleetDevice {
    /// The configuration of the device.
    pub config: DeviceConfig,
    /// The device's signal strength at each gateway, in the order of [`FleetConfig::gateways`].
    /// `None` means that the gateway cannot hear the device.
    pub signals: Vec<Option<Signal>>,
}

/// Configuration for the simulated gateways and devices, including the addresses of the network
/// servers.
#[derive(Clone, Debug)]
pub struct FleetConfig {
    /// Addresses of the servers, for the protocol of each gateway.
    /// The first gateway sends to the first server, the second
    /// gateway to the second, and so on. If there are fewer servers than gateways, the assignment
    /// wraps around to the first server.
    pub servers: Vec<SocketAddr>,
    /// The configurations of the gateways. A GPS receiver is set to the machine's clock.
    pub gateways: Vec<ForwarderConfig>,
    /// The configurations of the devices.
    pub devices: Vec<FleetDevice>,
}

/// An event reported by a simulated gateway or device.
#[derive(Clone, Debug)]
pub enum FleetEvent {
    /// A simulated device has produced an effect, such as transmitting a frame.
    Device {
        /// DevEUI of the device.
        dev_eui: DevEui,
        /// What the simulated device did, such as transmitting a frame.
        effect: DeviceEffect,
    },
    /// The caller asked a simulated device to activate or to send an uplink, but the device cannot
    /// do so at the moment.
    Refused {
        /// DevEUI of the device.
        dev_eui: DevEui,
        /// The reason why the device cannot carry out the request.
        why: SendError,
    },
    /// A gateway has started to transmit a downlink or a beacon.
    Transmitted {
        /// EUI of the gateway.
        gateway: GatewayEui,
        /// The frame. That of a beacon has no inverted polarity.
        frame: OnAir,
    },
    /// A gateway has accepted or refused a downlink.
    Decided {
        /// EUI of the gateway.
        gateway: GatewayEui,
        /// The status that the gateway reports to the server.
        status: TxStatus,
    },
    /// The server has acknowledged an uplink that a gateway forwarded.
    Accepted {
        /// EUI of the gateway.
        gateway: GatewayEui,
        /// The PHYPayload of the uplink.
        frame: Bytes,
    },
    /// A gateway has silently dropped a datagram from the server.
    Dropped {
        /// EUI of the gateway.
        gateway: GatewayEui,
        /// The reason why the gateway dropped the datagram.
        why: &'static str,
    },
}

enum FleetRequest {
    Join(DevEui),
    Send(DevEui, AppUplink),
    Transmit(OnAir),
    Redirect(usize, SocketAddr),
}

/// The reason why the simulation thread did not accept a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FleetError {
    /// The simulation's request queue is full.
    #[error("{QUEUE_MAX} orders wait already")]
    Full,
    /// The simulation thread has exited.
    #[error("the fleet's thread has ended")]
    Ended,
}

/// A handle to a running simulation of gateways and devices. Dropping the handle stops the
/// simulation.
#[derive(Debug)]
pub struct Fleet {
    requests: Option<mpsc::Sender<FleetRequest>>,
    thread: Option<JoinHandle<()>>,
    clock: SystemClock,
}

impl Fleet {
    /// Binds two loopback sockets for each gateway, and starts the gateways.
    ///
    /// * `report`: a callback that is called on the simulation thread for each event. The callback
    ///   must not block.
    /// * Errors: a socket cannot be bound, or the thread cannot be started.
    pub fn start(
        config: FleetConfig,
        report: impl FnMut(FleetEvent) + Send + 'static,
    ) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let clock = SystemClock::start();
        let (requests, ordered) = mpsc::channel(QUEUE_MAX);
        let for_thread = clock.clone();
        let (opened, open) = std::sync::mpsc::sync_channel(1);
        let thread = std::thread::Builder::new().name("field".into()).spawn(move || {
            runtime.block_on(async move {
                match FleetLoop::open(config, for_thread, Box::new(report)).await {
                    Ok((ground, datagrams)) => {
                        let _ = opened.send(Ok(()));
                        ground.run(ordered, datagrams).await;
                    }
                    Err(error) => {
                        let _ = opened.send(Err(error));
                    }
                }
            });
        })?;
        open.recv().map_err(|_| io::Error::other("the fleet's thread has ended"))??;
        Ok(Self { requests: Some(requests), thread: Some(thread), clock })
    }

    /// Tells a device to activate over the air.
    ///
    /// * Errors: [`FleetError`]. If the device cannot activate now, the simulation reports
    ///   [`FleetEvent::Refused`].
    pub fn join(&self, dev_eui: DevEui) -> Result<(), FleetError> {
        self.request(FleetRequest::Join(dev_eui))
    }

    /// Tells a device to send an uplink.
    ///
    /// * Errors: the same as for [`Self::join`].
    pub fn send(&self, dev_eui: DevEui, uplink: AppUplink) -> Result<(), FleetError> {
        self.request(FleetRequest::Send(dev_eui, uplink))
    }

    /// Transmits an uplink on behalf of a device that runs on another LoRaWAN stack. Every
    /// simulated gateway receives the frame as soon as the frame's airtime has elapsed.
    ///
    /// * Errors: the same as for [`Self::join`].
    pub fn transmit(&self, frame: OnAir) -> Result<(), FleetError> {
        self.request(FleetRequest::Transmit(frame))
    }

    /// Redirects a simulated gateway to another server. The gateway immediately sends a PULL_DATA,
    /// so that the new server can send downlinks.
    ///
    /// * `gateway`: the index of the gateway in [`FleetConfig::gateways`].
    /// * Errors: the same as for [`Self::join`].
    pub fn redirect(&self, gateway: usize, server: SocketAddr) -> Result<(), FleetError> {
        self.request(FleetRequest::Redirect(gateway, server))
    }

    /// Returns the current time on the simulation's clock.
    pub fn now(&self) -> Instant {
        self.clock.now().instant
    }

    fn request(&self, request: FleetRequest) -> Result<(), FleetError> {
        let requests = self.requests.as_ref().ok_or(FleetError::Ended)?;
        requests.try_send(request).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => FleetError::Full,
            mpsc::error::TrySendError::Closed(_) => FleetError::Ended,
        })
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            // `join` returns an error only if the thread panicked. Ignore the error, because the
            // panic message has already been printed.
            let _ = thread.join();
        }
    }
}

/// A frame that is currently being transmitted. The gateways receive the frame as soon as its
/// airtime has elapsed.
struct Transmission {
    frame: OnAir,
    /// Index of the simulated device that sends the frame, or `None` if the caller injected the
    /// frame with `Fleet::transmit`.
    from: Option<usize>,
}

type Arrivals = (mpsc::Receiver<Datagram>, mpsc::Receiver<(usize, News)>);

struct FleetLoop {
    clock: SystemClock,
    gateways: Vec<Gateway>,
    devices: Vec<(Device, Vec<Option<Signal>>)>,
    on_air: Vec<Transmission>,
    /// Downlinks that the gateways have just started to transmit.
    begun: VecDeque<OnAir>,
    report: Box<dyn FnMut(FleetEvent) + Send>,
}

impl FleetLoop {
    async fn open(
        config: FleetConfig,
        clock: SystemClock,
        report: Box<dyn FnMut(FleetEvent) + Send>,
    ) -> io::Result<(Self, Arrivals)> {
        let (arrive, datagrams) = mpsc::channel(QUEUE_MAX);
        let (tell, news) = mpsc::channel(QUEUE_MAX);
        let mut gateways = Vec::new();
        let servers = config.servers.iter().cycle();
        let Now { instant, wall } = clock.now();
        let at_zero =
            GpsTime::from_micros(wall.to_gps().as_micros().saturating_sub(instant.as_micros()));
        for ((gateway, mut settings), server) in
            config.gateways.into_iter().enumerate().zip(servers)
        {
            settings.gps.iter_mut().for_each(|gps| gps.at_zero = at_zero);
            gateways.push(Gateway::open((gateway, settings), *server, &arrive, &tell).await?);
        }
        let devices = config.devices.into_iter();
        let devices = devices.map(|one| (Device::new(one.config), one.signals)).collect();
        let (on_air, begun) = (Vec::new(), VecDeque::new());
        Ok((Self { clock, gateways, devices, on_air, begun, report }, (datagrams, news)))
    }

    async fn run(
        mut self,
        mut requests: mpsc::Receiver<FleetRequest>,
        (mut datagrams, mut news): Arrivals,
    ) {
        let now = self.now();
        for gateway in &mut self.gateways {
            gateway.forwarder.start(now);
        }
        loop {
            self.settle();
            let due = self.due();
            tokio::select! {
                biased;
                datagram = datagrams.recv() => {
                    if let Some(Datagram { gateway, socket, bytes }) = datagram {
                        self.receive(gateway, socket, &bytes);
                    }
                }
                Some((gateway, news)) = news.recv() => {
                    let now = self.now();
                    self.gateways[gateway].handle_news(now, news);
                }
                request = requests.recv() => match request {
                    Some(FleetRequest::Redirect(gateway, server)) => {
                        let now = self.now();
                        if let Some(gateway) = self.gateways.get_mut(gateway) {
                            gateway.redirect(now, server).await;
                        }
                    }
                    Some(request) => self.handle_request(request),
                    None => return,
                },
                () = self.clock.sleep_until(due) => {}
            }
        }
    }

    fn now(&self) -> Instant {
        self.clock.now().instant
    }

    fn receive(&mut self, number: usize, socket: Socket, bytes: &[u8]) {
        let now = self.now();
        let gateway = &mut self.gateways[number];
        gateway.forwarder.handle_datagram(now, socket, bytes);
        for frame in gateway.accepted(bytes) {
            (self.report)(FleetEvent::Accepted { gateway: gateway.forwarder.gateway(), frame });
        }
    }

    fn handle_request(&mut self, request: FleetRequest) {
        let now = self.now();
        let (dev_eui, uplink) = match request {
            FleetRequest::Redirect(..) => return,
            FleetRequest::Transmit(frame) => {
                return self.on_air.push(Transmission { frame, from: None });
            }
            FleetRequest::Join(dev_eui) => (dev_eui, None),
            FleetRequest::Send(dev_eui, uplink) => (dev_eui, Some(uplink)),
        };
        let mut devices = self.devices.iter_mut().map(|(device, _)| device);
        let Some(device) = devices.find(|device| device.dev_eui() == dev_eui) else { return };
        let done = match uplink {
            Some(uplink) => device.send(now, uplink),
            None => device.join(now),
        };
        if let Err(why) = done {
            (self.report)(FleetEvent::Refused { dev_eui, why });
        }
    }

    /// Performs all simulation work that is due. Downlinks are delivered before the devices' timers
    /// fire, because a timer can close a receive window.
    fn settle(&mut self) {
        loop {
            let now = self.now();
            self.deliver(now);
            let mut quiet = true;
            for number in 0..self.gateways.len() {
                self.gateways[number].handle_timeout(now);
                quiet &= !self.drain_gateway(number);
            }
            while let Some(frame) = self.begun.pop_front() {
                for (device, _) in &mut self.devices {
                    // A device ignores frames for other devices, and frames outside its receive
                    // windows.
                    let _ = device.handle_frame(&frame, NEAR);
                }
            }
            for number in 0..self.devices.len() {
                let device = &mut self.devices[number].0;
                if device.poll_timeout().is_some_and(|(at, _)| at <= now) {
                    device.handle_timeout(now);
                }
                if device.own_uplink_due().is_some_and(|at| at <= now)
                    && let Err(why) = device.send_own_uplink(now)
                {
                    (self.report)(FleetEvent::Refused { dev_eui: device.dev_eui(), why });
                }
                quiet &= !self.drain_device(number);
            }
            if quiet {
                return;
            }
        }
    }

    /// Delivers each fully transmitted frame to the gateways.
    fn deliver(&mut self, now: Instant) {
        let mut number = 0;
        while let Some(on_air) = self.on_air.get(number) {
            if on_air.frame.ends_at() > now {
                number += 1;
                continue;
            }
            let Transmission { frame, from } = self.on_air.swap_remove(number);
            for (position, gateway) in self.gateways.iter_mut().enumerate() {
                let signal = match from {
                    Some(device) => self.devices[device].1.get(position).copied().flatten(),
                    None => Some(NEAR),
                };
                if let Some(signal) = signal {
                    gateway.forwarder.handle_frame(now, &frame, signal);
                }
            }
        }
    }

    fn drain_gateway(&mut self, number: usize) -> bool {
        let (now, mut any) = (self.now(), false);
        while let Some(event) = self.gateways[number].poll_event(now) {
            any = true;
            if let FleetEvent::Transmitted { frame, .. } = &event {
                self.begun.push_back(frame.clone());
            }
            (self.report)(event);
        }
        any
    }

    fn drain_device(&mut self, number: usize) -> bool {
        let (device, _) = &mut self.devices[number];
        let dev_eui = device.dev_eui();
        let mut any = false;
        while let Some(effect) = device.poll_effect() {
            any = true;
            if let DeviceEffect::Transmit { frame, .. } = &effect {
                self.on_air.push(Transmission { frame: frame.clone(), from: Some(number) });
            }
            (self.report)(FleetEvent::Device { dev_eui, effect });
        }
        any
    }

    fn due(&self) -> Instant {
        let now = self.now();
        let gateways = self.gateways.iter().filter_map(|gateway| gateway.due(now));
        let devices = self.devices.iter().filter_map(|(device, _)| device.poll_timeout());
        let own = self.devices.iter().filter_map(|(device, _)| device.own_uplink_due());
        let on_air = self.on_air.iter().map(|on_air| on_air.frame.ends_at());
        let due = gateways.chain(devices.map(|(at, _)| at)).chain(own).chain(on_air).min();
        due.unwrap_or(now + IDLE)
    }
}
