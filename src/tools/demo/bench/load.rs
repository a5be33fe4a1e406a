//! One run of a benchmark. A thread sends the uplinks when they are due, and tasks play the
//! gateways' side of Semtech's protocol and read the events.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gateway::semtech::{Downstream, Rxpk};
use lorawan::{
    DataMessage, Direction, EU868, FCtrl, GatewayEui, Key, MicContext, SessionCiphers, SessionKeys,
    TxStatus,
};
use mqtt::ClientConfig;
use tokio::runtime::Runtime;

use super::RunArgs;
use super::fleet::Fleet;
use crate::DemoError;
use crate::gateway_socket::{AsyncGatewaySocket, GatewaySocket, reception};
use crate::mqtt_client::MqttClient;

/// How long the server has for its first answers.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// The run ends when nothing more has arrived for so long.
const QUIET: Duration = Duration::from_secs(3);
const PULL_EVERY: Duration = Duration::from_secs(5);
/// Until the first PULL_ACK: a busy machine drops datagrams.
const PULL_AGAIN: Duration = Duration::from_millis(200);
const PAYLOAD_BYTES: usize = 20;

/// What has come back. Latencies count from the moment at which the uplink was due.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) sent: u32,
    pub(super) confirmed: u32,
    pub(super) duplicates: u32,
    /// By the number of the uplink.
    pub(super) events: Vec<Option<Duration>>,
    pub(super) acks: Vec<Duration>,
    /// From the start until the last uplink was sent, and until the last event came.
    pub(super) sent_in: Duration,
    pub(super) delivered_in: Duration,
    /// By device: its last confirmed uplink that has no acknowledgement yet.
    awaited: Vec<Option<u32>>,
    start: Option<Instant>,
    /// The gateways that have got a PULL_ACK.
    connected: BTreeSet<GatewayEui>,
}

struct Shared {
    rate: u32,
    /// The first frame counter of the run, which tells its payloads from those of earlier runs.
    f_cnt: u32,

    tally: Mutex<Tally>,
}

impl Shared {
    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn due(&self, uplink: u32) -> Duration {
        Duration::from_secs(uplink.into()) / self.rate
    }
}

pub(super) struct Load<'a> {
    args: &'a RunArgs,
    fleet: &'a Fleet,
    uplinks: u32,
    gateways: Vec<GatewaySocket>,
    shared: Arc<Shared>,
    /// Dropping it ends the tasks.
    _runtime: Runtime,
}

impl<'a> Load<'a> {
    /// Subscribes to the events, and waits until the server has answered the gateways.
    pub(super) fn connect(
        args: &'a RunArgs,
        fleet: &'a Fleet,
        rate: u32,
        uplinks: u32,
    ) -> Result<Self, DemoError> {
        let io = |source| DemoError::Io { what: "gateways", source };
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().map_err(io)?;
        let events = vec![None; uplinks as usize];
        let awaited = vec![None; fleet.devices as usize];
        let tally = Mutex::new(Tally { events, awaited, ..Tally::default() });
        let shared = Arc::new(Shared { rate, f_cnt: fleet.f_cnt, tally });
        let client = runtime.block_on(subscribe(args.mqtt, fleet))?;
        runtime.spawn(read_events(client, Arc::clone(&shared)));
        let mut gateways = Vec::new();
        for (number, server) in (0..fleet.gateways).zip(args.udp.iter().cycle()) {
            let _context = runtime.enter();
            let eui = fleet.gateway(number);
            let down = AsyncGatewaySocket::connect(eui, *server).map_err(io)?;
            runtime.spawn(pull(down, Arc::clone(&shared)));
            gateways.push(GatewaySocket::connect(eui, *server).map_err(io)?);
        }
        let begun = Instant::now();
        let is_silent = |socket: &&GatewaySocket| !shared.tally().connected.contains(&socket.eui);
        while let Some(socket) = gateways.iter().find(is_silent) {
            if begun.elapsed() > CONNECT_MAX {
                let server = socket.udp.peer_addr().map_err(io)?;
                return Err(DemoError::Failed(format!("--udp {server}: no PULL_ACK has come")));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(Self { args, fleet, uplinks, gateways, shared, _runtime: runtime })
    }

    pub(super) fn run(self) -> Result<Tally, DemoError> {
        let Self { args, fleet, shared, .. } = &self;
        let start = Instant::now();
        shared.tally().start = Some(start);
        for uplink in 0..self.uplinks {
            std::thread::sleep(shared.due(uplink).saturating_sub(start.elapsed()));
            let device = uplink % fleet.devices;
            // 37 and 100 have no common factor. The round moves the choice over the devices.
            let is_confirmed = (device * 37 + uplink / fleet.devices) % 100 < args.confirmed;
            if is_confirmed {
                let mut tally = shared.tally();
                tally.awaited[device as usize] = Some(uplink);
                tally.confirmed += 1;
            }
            let rxpk = self.reception(uplink, is_confirmed)?;
            for copy in 0..args.copies {
                let socket = &self.gateways[((device + copy) % fleet.gateways) as usize];
                // A server that is away shows as loss.
                socket.push(0, rxpk.clone()).ok();
            }
        }
        let sent_in = start.elapsed();
        loop {
            std::thread::sleep(Duration::from_millis(100));
            let mut tally = shared.tally();
            let is_whole = tally.acks.len() == tally.confirmed as usize
                && tally.events.iter().rev().all(Option::is_some);
            if is_whole || start.elapsed() > tally.delivered_in.max(sent_in) + QUIET {
                return Ok(Tally { sent: self.uplinks, sent_in, ..core::mem::take(&mut *tally) });
            }
        }
    }

    fn reception(&self, uplink: u32, confirmed: bool) -> Result<Rxpk, DemoError> {
        let (round, device) = (uplink / self.fleet.devices, uplink % self.fleet.devices);
        let mut payload = [0; PAYLOAD_BYTES];
        payload[..4].copy_from_slice(&self.fleet.f_cnt.to_be_bytes());
        payload[4..8].copy_from_slice(&uplink.to_be_bytes());
        let message = DataMessage {
            direction: Direction::Up,
            confirmed,
            dev_addr: Fleet::dev_addr(device),
            fctrl: FCtrl::default(),
            fcnt: self.fleet.f_cnt.saturating_add(round),
            f_opts: &[],
            f_port: Some(1),
            payload: &payload,
        };
        let [nwk_s_key, app_s_key] = self.fleet.keys(device).map(Key::from_bytes);
        let ciphers = SessionCiphers::new(&SessionKeys::V1_0 { nwk_s_key, app_s_key });
        let frame = ciphers.seal(&message, MicContext::default()).ok();
        let made = frame.zip(EU868.modulation(5));
        let (frame, modulation) = made.ok_or_else(|| DemoError::Failed("no frame".to_owned()))?;
        let channel = u8::try_from(uplink % 3).unwrap_or(0);
        let since_1970 = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok(Rxpk {
            rssi_dbm: Some(-70),
            snr_ddb: Some(75),
            channel,
            tmst: u32::try_from(since_1970.as_micros() % (1 << 32)).ok(),
            ..reception(frame.into(), 868_100_000 + u32::from(channel) * 200_000, modulation)
        })
    }
}

async fn subscribe(broker: SocketAddr, fleet: &Fleet) -> Result<MqttClient, DemoError> {
    let mut config = ClientConfig::new(mqtt::Version::V5, &hex::encode(fleet.eui(0)));
    if !fleet.mqtt_user.is_empty() {
        config = config.account(&fleet.mqtt_user, &fleet.mqtt_password);
    }
    let filter = format!("application/{}/device/+/event/up", fleet.application_id);
    let filters = [filter.as_str()];
    let opened =
        tokio::time::timeout(CONNECT_MAX, MqttClient::open(broker, config, &filters)).await;
    let opened = opened.unwrap_or_else(|late| Err(late.into()));
    opened.map_err(|error| {
        let advice = match error.kind() == io::ErrorKind::PermissionDenied {
            true => "has `tern bench setup` finished on this server?",
            false => "is that the server's MQTT port?",
        };
        DemoError::Failed(format!("--mqtt {broker}: {error}; {advice}"))
    })
}

async fn read_events(mut client: MqttClient, shared: Arc<Shared>) {
    #[derive(serde::Deserialize)]
    struct Up {
        data: String,
    }
    let uplink_of = |json: &[u8]| {
        let data = BASE64_STANDARD.decode(serde_json::from_slice::<Up>(json).ok()?.data).ok()?;
        let [f_cnt, uplink, ..] = data.as_chunks().0 else { return None };
        (u32::from_be_bytes(*f_cnt) == shared.f_cnt).then(|| u32::from_be_bytes(*uplink))
    };
    while let Some(message) = client.message().await {
        let Some(uplink) = uplink_of(&message.payload) else { continue };
        let tally = &mut *shared.tally();
        let Some((start, event)) = tally.start.zip(tally.events.get_mut(uplink as usize)) else {
            continue;
        };
        if event.is_some() {
            tally.duplicates += 1;
        } else {
            tally.delivered_in = start.elapsed();
            *event = Some(tally.delivered_in.saturating_sub(shared.due(uplink)));
        }
    }
    eprintln!("tern: the broker has closed the connection: further uplinks count as lost");
}

/// Keeps a gateway's path for downlinks open, and accepts each downlink.
async fn pull(socket: AsyncGatewaySocket, shared: Arc<Shared>) {
    let mut every = tokio::time::interval(PULL_EVERY);
    loop {
        tokio::select! {
            _ = every.tick() => {
                socket.pull(0).await.ok();
                if !shared.tally().connected.contains(&socket.eui) {
                    every.reset_after(PULL_AGAIN);
                }
            }
            datagram = socket.receive() => match datagram {
                Ok(Downstream::PullAck { .. }) => {
                    shared.tally().connected.insert(socket.eui);
                }
                Ok(Downstream::PullResp { token, txpk }) => {
                    note_ack(&txpk.phy_payload, &shared);
                    socket.tx_ack(token, TxStatus::Ok).await.ok();
                }
                Ok(Downstream::PushAck { .. }) | Err(_) => {}
            },
        }
    }
}

fn note_ack(frame: &[u8], shared: &Shared) -> Option<()> {
    let Ok(lorawan::Frame::Data(frame)) = lorawan::Frame::parse(frame) else { return None };
    let device = Fleet::device_at(frame.dev_addr.to_u32()).filter(|_| frame.fctrl.ack)?;
    let tally = &mut *shared.tally();
    let uplink = tally.awaited.get_mut(device as usize)?.take()?;
    tally.acks.push(tally.start?.elapsed().saturating_sub(shared.due(uplink)));
    Some(())
}
