//! Runs `tern demo --split`. Three nodes run in this process, and a network partition temporarily
//! isolates one of them. The isolated node continues to receive uplinks from its gateway. During
//! the partition, the demo prints how each node handles each frame. The two connected nodes appear
//! in the left column, and the isolated node in the right column.

mod nodes;
mod stats;
mod valve;

use std::future::Future;

use api::wire::{WatchLevel, WatchLine};
use clock::{Duration, Instant};
use emulator::{AppUplink, DeviceEffect, ForwarderConfig, GlobalConf, Sent, Signal};
use lorawan::{DevAddr, DevEui, Frame, GatewayEui, Region};
use mqtt::{ClientConfig, Version};
use rest::PageFile;
use runtime::SystemClock;
use serde_json::json;
use tokio::sync::mpsc;

use self::nodes::{Cluster, NODES};
use self::stats::SplitStats;
use self::valve::Valve;
use super::main_loop::STEP;
use super::mqtt_client::MqttClient;
use super::output::{Event, Output, Side, time_of_day};
use super::provision::{Provisioned, provision};
use super::sensor::Sensor;
use super::{DemoArgs, DemoError};
use crate::fleet::{Fleet, FleetConfig, FleetEvent};

/// Index of the node that the partition isolates.
const ALONE: usize = 2;
/// Index of the device that restarts when the partition begins. Only the isolated node hears it.
const RESTARTS: usize = 3;
/// Index of the valve, which only the isolated node hears, too.
const VALVE: usize = 6;
/// Number of simulated devices.
const DEVICES: u8 = 7;
/// Duration of the network partition.
const CUT: Duration = Duration::from_secs(20);
/// Number of acknowledged uplinks that each device should have before the network partition begins.
/// The cluster reserves a device's downlink frame counters for a node after the node's gateways
/// have heard eight uplinks from the device. Every acknowledgement consumes a downlink frame
/// counter, and an isolated node can only use counters that were reserved for it in advance.
const ACKNOWLEDGEMENTS: usize = 10;
/// Maximum duration of the warm-up phase that precedes the network partition.
const WARM_MAX: Duration = Duration::from_secs(40);
/// How long the devices keep sending uplinks after the network partition has healed.
const AFTER: Duration = Duration::from_secs(5);
/// Maximum time that the demo waits for outstanding uplink events before it exits.
const DRAIN_MAX: Duration = Duration::from_secs(20);
/// How often the demo prints the uplink count during the warm-up phase.
const COUNT_EVERY: Duration = Duration::from_secs(3);
/// Interval between a device's uplinks before the network partition begins. The interval leaves
/// enough time for an acknowledgement in RX1, which arrives just over one second after the uplink.
const PACE_BEFORE: Duration = Duration::from_millis(1_500);
/// Interval between a device's uplinks during and after the network partition.
const PACE: Duration = Duration::from_millis(3_500);
/// Capacity of each of the demo's two event channels. One carries simulated radio events, and the
/// other carries the nodes' `tern watch` messages.
const QUEUE_MAX: usize = 4_096;

/// The stages of the network partition demo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Warm-up: the devices activate and receive their first acknowledgements.
    Warm { until: Instant },
    /// A network partition isolates one node.
    Cut { until: Instant },
    /// The network partition has healed.
    Joined { until: Instant },
    /// The devices have stopped sending new uplinks, and the demo waits for outstanding events.
    Closing { until: Instant },
}

struct SplitDemo {
    clock: SystemClock,
    cluster: Cluster,
    fleet: Fleet,
    gateways: Vec<GatewayEui>,
    sensors: Vec<Sensor>,
    /// Maps each DevAddr to the DevEUI of the device that uses it.
    addresses: Vec<(DevAddr, DevEui)>,
    link: MqttClient,
    output: Output,
    stats: SplitStats,
    valve: Valve,
    stage: Stage,
    /// The time at which the next progress line is printed during the warm-up phase.
    count_at: Instant,
}

/// Runs the network partition demo. If the user interrupts the demo, the partition heals
/// immediately, and the final statistics are reported as usual.
///
/// * Errors: an uplink was lost or delivered twice, or a downlink frame counter was reused.
pub(super) async fn run(
    args: &DemoArgs,
    page: &'static [PageFile],
    output: Output,
) -> Result<(), DemoError> {
    let region = Region::from_name(&args.region)?;
    explain(output)?;
    let mut interrupted = Box::pin(super::main_loop::interrupted());
    let cluster = tokio::select! {
        cluster = Cluster::start(region.name, page) => cluster?,
        () = &mut interrupted => return Ok(()),
    };
    invite(&cluster, output)?;
    let mut provisioned =
        provision(&cluster.all[0].admin, cluster.all.len(), region, DEVICES, true)?;
    for (number, device) in provisioned.devices.iter_mut().enumerate() {
        device.signals = signals(number);
        // Class B needs a quorum.
        device.config.class_b = None;
    }
    let (report, events) = mpsc::channel(QUEUE_MAX);
    let (sender, lines) = mpsc::channel(QUEUE_MAX);
    for (number, node) in cluster.all.iter().enumerate() {
        node.watch(number, sender.clone());
    }
    let mut demo = SplitDemo::open(cluster, provisioned, region, output, report).await?;
    demo.run(events, lines, interrupted).await?;
    demo.close().await
}

fn explain(output: Output) -> Result<(), DemoError> {
    let seconds = CUT.as_secs();
    let text = format!(
        "Three nodes are one server. In half a minute, node n3 loses its links to n1 and n2 for\n\
         {seconds} seconds. Its gateway stays, so both sides go on taking readings.\n\
         At n3, a device restarts and has to join, and an application closes a valve.\n\
         Then devices, gateways and an MQTT client count what was lost: it must be nothing.\n"
    );
    output.note(&text, &json!({"note": "starting", "nodes": NODES, "seconds": seconds}))
}

/// Prints where a browser shows the cluster, from each side of the partition.
fn invite(cluster: &Cluster, output: Output) -> Result<(), DemoError> {
    let reset = cluster.all[0].admin.post("/api/v1/users/admin/reset-password", &json!({}))?;
    let password = reset["password"].as_str().unwrap_or_default();
    let [page, alone] = [0, ALONE].map(|node| format!("http://{}/", cluster.all[node].ports.http));
    let text = format!(
        "To watch the split in a browser, log in as admin with the password {password} at\n  \
         {page}#/cluster (as n1 sees it)  {alone}#/cluster (as n3 sees it)\n"
    );
    let json = json!({"note": "ready", "page": page, "pageCutOff": alone, "password": password});
    output.note(&text, &json)
}

/// Determines which gateways are in range of the device with the given index. Odd-numbered devices
/// can reach only one gateway, which is connected to the isolated node. Device 4 is in range of
/// gateways on both sides of the network partition.
fn signals(number: usize) -> Vec<Option<Signal>> {
    let near = Signal { rssi_dbm: -71, snr_ddb: 95 };
    let hears = |gateway: usize| match number {
        4 => gateway > 0,
        VALVE => gateway == ALONE,
        _ if number % 2 == 1 => gateway == ALONE,
        _ => gateway == number / 2 % 2,
    };
    (0..usize::from(NODES)).map(|gateway| hears(gateway).then_some(near)).collect()
}

/// Returns whether the device is out of range of all gateways except the isolated node's gateway.
fn is_alone(number: usize) -> bool {
    let signals = signals(number);
    signals.iter().enumerate().all(|(gateway, signal)| signal.is_some() == (gateway == ALONE))
}

impl SplitDemo {
    async fn open(
        cluster: Cluster,
        provisioned: Provisioned,
        region: &'static Region,
        output: Output,
        report: mpsc::Sender<FleetEvent>,
    ) -> Result<Self, DemoError> {
        let forwarder = |(gateway, seed): (&GatewayEui, u8)| {
            let conf = GlobalConf::mixed(region, usize::from(seed));
            ForwarderConfig::new(*gateway, conf, [seed; 32])
        };
        let config = FleetConfig {
            servers: cluster.all.iter().map(nodes::Member::udp).collect(),
            gateways: provisioned.gateways.iter().zip(1..).map(forwarder).collect(),
            devices: provisioned.devices,
        };
        let fleet = Fleet::start(config, move |event| drop(report.try_send(event)));
        let fleet = fleet.map_err(|source| DemoError::Io { what: "gateways", source })?;
        let client =
            ClientConfig::new(Version::V5, "tern-demo").account("demo", &provisioned.password);
        let link = MqttClient::open(cluster.all[0].ports.mqtt, client, &["application/#"]).await;
        let link = link.map_err(|source| DemoError::Io { what: "MQTT", source })?;
        let clock = SystemClock::start();
        let begun = clock.now().instant;
        let mut sensors = provisioned.sensors;
        for (number, sensor) in (0..).zip(&mut sensors) {
            sensor.next = begun + PACE_BEFORE / 3 * number;
        }
        Ok(Self {
            clock,
            cluster,
            fleet,
            gateways: provisioned.gateways,
            sensors,
            addresses: Vec::new(),
            link,
            output,
            stats: SplitStats::default(),
            valve: Valve::default(),
            stage: Stage::Warm { until: begun + WARM_MAX },
            count_at: begun,
        })
    }

    async fn run(
        &mut self,
        mut events: mpsc::Receiver<FleetEvent>,
        mut lines: mpsc::Receiver<(usize, WatchLine)>,
        mut interrupted: impl Future<Output = ()> + Unpin,
    ) -> Result<(), DemoError> {
        let (mut steps, mut is_announced) = (tokio::time::interval(STEP), false);
        loop {
            tokio::select! {
                message = self.link.message() => match message {
                    Some(message) => self.take(Event::read(&message).as_ref()),
                    None => return Err(DemoError::Failed("the MQTT connection ended".into())),
                },
                Some((node, line)) = lines.recv() => self.show(node, &line)?,
                Some(event) = events.recv() => self.watch(event)?,
                error = self.cluster.failed() => return Err(error),
                _ = steps.tick() => {
                    let now = self.clock.now().instant;
                    self.step(now)?;
                    match self.stage {
                        Stage::Closing { until } if until <= now || self.stats.is_complete() => {
                            return Ok(());
                        }
                        Stage::Closing { .. } => {}
                        Stage::Warm { .. } | Stage::Cut { .. } | Stage::Joined { .. } => {
                            self.act(now);
                        }
                    }
                }
                () = &mut interrupted, if !is_announced => {
                    is_announced = true;
                    let now = self.clock.now().instant;
                    if matches!(self.stage, Stage::Cut { .. }) {
                        self.join(now)?;
                    }
                    self.stage = Stage::Closing { until: now + DRAIN_MAX };
                }
            }
        }
    }

    /// Advances the demo to its next stage, if that stage is due.
    fn step(&mut self, now: Instant) -> Result<(), DemoError> {
        let (node, valve) = (&self.cluster.all[ALONE].admin, &self.sensors[VALVE]);
        if let Some(text) = self.valve.step(now, node, valve.dev_eui) {
            self.say(ALONE, &format!("{}: {text}", valve.name))?;
        }
        match self.stage {
            Stage::Warm { until }
                if until <= now || self.stats.is_warm(self.sensors.len(), ACKNOWLEDGEMENTS) =>
            {
                self.cluster.cut(Some(ALONE));
                self.valve.note_cut(now);
                self.stage = Stage::Cut { until: now + CUT };
                let seconds = CUT.as_secs();
                let text = format!("n3 IS CUT OFF from n1 and n2 for {seconds} seconds");
                self.note(&text, "cut off")?;
                self.output.heads("n1 and n2 report:", "n3 reports:")?;
                self.sensors[RESTARTS].joined = false;
                let name = &self.sensors[RESTARTS].name;
                self.say(ALONE, &format!("{name}: RESTARTS, and asks to join"))
            }
            Stage::Warm { .. } if self.count_at <= now => {
                self.count_at = now + COUNT_EVERY;
                let (sent, time) = (self.stats.counts().sent, time_of_day(self.clock.now().wall));
                let devices = self.sensors.iter().filter(|sensor| sensor.joined).count();
                let text = format!("{time}  all together: {devices} devices, {sent} readings");
                self.output.text(&text)
            }
            Stage::Cut { until } if until <= now => self.join(now),
            Stage::Joined { until } if until <= now => {
                self.stage = Stage::Closing { until: now + DRAIN_MAX };
                Ok(())
            }
            Stage::Warm { .. }
            | Stage::Cut { .. }
            | Stage::Joined { .. }
            | Stage::Closing { .. } => Ok(()),
        }
    }

    /// Heals the network partition.
    fn join(&mut self, now: Instant) -> Result<(), DemoError> {
        self.cluster.cut(None);
        self.stats.joined(now);
        self.stage = Stage::Joined { until: now + AFTER };
        self.note("n3 HAS ITS LINKS AGAIN, and commits what it has buffered", "joined")
    }

    fn note(&self, text: &str, name: &str) -> Result<(), DemoError> {
        let time = time_of_day(self.clock.now().wall);
        self.output
            .note(&format!("{time}  ====  {text}  ===="), &json!({"note": name, "node": "n3"}))
    }

    /// Staggers the devices' first uplinks.
    fn take_turns(&mut self, now: Instant) {
        for (number, sensor) in (1..).zip(&mut self.sensors) {
            sensor.next = now + PACE_BEFORE / 6 * number;
        }
    }

    /// Sends the next join-request or sensor reading for each device whose timer has expired. Until
    /// the network partition begins, the devices send only confirmed uplinks. From then on,
    /// confirmed and unconfirmed uplinks alternate.
    fn act(&mut self, now: Instant) {
        let is_warm = !matches!(self.stage, Stage::Warm { .. });
        let pace = if is_warm { PACE } else { PACE_BEFORE };
        let all_joined = self.sensors.iter().all(|sensor| sensor.joined);
        for sensor in self.sensors.iter_mut().filter(|sensor| sensor.next <= now) {
            if !is_warm && !all_joined && sensor.joined {
                continue;
            }
            if !sensor.joined {
                // A device waits 6 s for the join-accept.
                sensor.next = now + Duration::from_secs(8);
                let _ = self.fleet.join(sensor.dev_eui);
                continue;
            }
            sensor.uplinks += 1;
            // Schedule the next uplink relative to the previous due time, so that the devices stay
            // staggered. A gateway cannot transmit to two devices at once.
            sensor.next = sensor.next + pace;
            let reading = sensor.quantity.reading(sensor.uplinks);
            let uplink = match is_warm && sensor.uplinks.is_multiple_of(2) {
                true => AppUplink::unconfirmed(2, reading),
                false => AppUplink::confirmed(2, reading),
            };
            let _ = self.fleet.send(sensor.dev_eui, uplink);
        }
    }

    /// Records an event from a simulated device or gateway. Prints a line if a gateway has
    /// transmitted a downlink with the ACK bit set.
    fn watch(&mut self, event: FleetEvent) -> Result<(), DemoError> {
        let place = |gateway| self.gateways.iter().position(|one| *one == gateway);
        match event {
            FleetEvent::Accepted { gateway, frame } => {
                if let Some(node) = place(gateway) {
                    self.stats.taken(node, &frame);
                }
            }
            FleetEvent::Transmitted { gateway, frame } => {
                self.stats.downlink_sent(&frame.phy_payload);
                if let Some(node) = place(gateway) {
                    return self.show_ack(node, &frame.phy_payload);
                }
            }
            FleetEvent::Device { dev_eui, effect } => self.follow(dev_eui, &effect)?,
            FleetEvent::Refused { dev_eui, .. } => {
                // A device cannot join while the receive windows of its last frame are open.
                let sensor = &mut self.sensors[RESTARTS];
                if sensor.dev_eui == dev_eui && !sensor.joined {
                    sensor.next = self.clock.now().instant;
                }
            }
            FleetEvent::Decided { .. } | FleetEvent::Dropped { .. } => {}
        }
        Ok(())
    }

    fn follow(&mut self, dev_eui: DevEui, effect: &DeviceEffect) -> Result<(), DemoError> {
        let find = |sensor: &Sensor| sensor.dev_eui == dev_eui;
        let Some(number) = self.sensors.iter().position(find) else { return Ok(()) };
        let now = self.clock.now().instant;
        let cut_off = is_alone(number) && matches!(self.stage, Stage::Cut { .. });
        let latest = self.addresses.iter().rfind(|(_, device)| *device == dev_eui);
        let session = latest.map(|(dev_addr, _)| *dev_addr).unwrap_or_default();
        match effect {
            DeviceEffect::Joined { dev_addr, .. } => {
                self.addresses.push((*dev_addr, dev_eui));
                self.sensors[number].joined = true;
                let all_joined = self.sensors.iter().all(|sensor| sensor.joined);
                if all_joined && matches!(self.stage, Stage::Warm { .. }) {
                    self.take_turns(now);
                }
                if cut_off {
                    self.stats.activated_alone(*dev_addr);
                    let name = &self.sensors[number].name;
                    self.say(ALONE, &format!("{name}: HAS JOINED without a majority"))?;
                }
            }
            DeviceEffect::Transmit { sent: Sent::Data { fcnt, .. }, frame } => {
                self.stats.sent(now, (session, *fcnt), &frame.phy_payload, cut_off);
            }
            DeviceEffect::Done { fcnt, acked: true, .. } => {
                self.stats.acknowledged(now, session, *fcnt);
            }
            DeviceEffect::Delivered(_) if number == VALVE && cut_off => {
                let name = &self.sensors[number].name;
                self.say(ALONE, &format!("{name}: HAS CLOSED without a majority"))?;
            }
            DeviceEffect::Transmit { .. }
            | DeviceEffect::Judged(_)
            | DeviceEffect::JoinFailed
            | DeviceEffect::Delivered(_)
            | DeviceEffect::LinkCheck { .. }
            | DeviceEffect::Time { .. }
            | DeviceEffect::Multicast { .. }
            | DeviceEffect::Image { .. }
            | DeviceEffect::Status(_)
            | DeviceEffect::Done { .. } => {}
        }
        Ok(())
    }

    /// Prints a line when the given node's gateway transmits an acknowledgement to a device.
    fn show_ack(&self, node: usize, frame: &[u8]) -> Result<(), DemoError> {
        let Ok(Frame::Data(data)) = Frame::parse(frame) else { return Ok(()) };
        let known = self.addresses.iter().rfind(|(dev_addr, _)| *dev_addr == data.dev_addr);
        let is_it = |sensor: &&Sensor| known.is_some_and(|(_, dev_eui)| *dev_eui == sensor.dev_eui);
        let Some(sensor) = self.sensors.iter().find(is_it).filter(|_| data.fctrl.ack) else {
            return Ok(());
        };
        self.say(node, &format!("{}: acknowledged", sensor.name))
    }

    /// Prints a node's `tern watch` message, which says how the node handled a frame.
    fn show(&self, node: usize, line: &WatchLine) -> Result<(), DemoError> {
        // Do not print the node's report that a downlink was sent successfully. The report would be
        // redundant, because `show_ack` already prints each acknowledgement sent to a device.
        let is_sent = line.kind == "downlink" && line.level == WatchLevel::Good;
        if is_sent || !["uplink", "downlink", "join"].contains(&line.kind.as_str()) {
            return Ok(());
        }
        self.say(node, &without_payload(&line.verdict))
    }

    /// Prints a message from a node. The output has two columns: the isolated node prints on the
    /// right, and the other nodes print on the left. Prints nothing before the partition has begun.
    fn say(&self, node: usize, text: &str) -> Result<(), DemoError> {
        if matches!(self.stage, Stage::Warm { .. }) {
            return Ok(());
        }
        let side = if node == ALONE { Side::Right } else { Side::Left };
        let time = time_of_day(self.clock.now().wall);
        self.output.side(&time, side, &self.cluster.all[node].short, text)
    }

    /// Records an MQTT uplink event in the demo's statistics.
    fn take(&mut self, event: Option<&Event>) {
        let Some(event) = event.filter(|event| event.kind == "up") else { return };
        if let Ok(dev_addr) = event.text("/devAddr").parse() {
            let now = self.clock.now().instant;
            self.stats.arrived(now, dev_addr, event.fcnt(), event.text("/deduplicationId"));
        }
    }

    /// Prints the final statistics, and stops the nodes.
    async fn close(self) -> Result<(), DemoError> {
        let counts = self.stats.counts();
        self.output
            .note("\nCounted by the devices, the gateways and an MQTT client:", &counts.json())?;
        for line in counts.table() {
            self.output.text(&line)?;
        }
        let Self { cluster, fleet, .. } = self;
        drop(fleet);
        cluster.stop().await;
        if counts.sent == 0 {
            return Err(DemoError::Failed("no device has sent a reading".into()));
        }
        counts.failure().map_or(Ok(()), |text| Err(DemoError::Failed(text)))
    }
}

/// Shortens a `tern watch` message by removing the uplink's FPort and payload.
fn without_payload(verdict: &str) -> String {
    let Some((head, rest)) = verdict.split_once(" on port ") else { return verdict.to_owned() };
    let end = rest.find(", ").map_or("", |at| &rest[at..]);
    format!("{head}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_device_has_a_gateway_and_one_has_gateways_on_both_sides() {
        let heard = |number| signals(number).iter().filter(|signal| signal.is_some()).count();
        let counts: Vec<_> = (0..6).map(heard).collect();
        assert_eq!(counts, [1, 1, 1, 1, 2, 1]);
        let alone: Vec<_> = (0..6).filter(|number| is_alone(*number)).collect();
        assert_eq!(alone, [1, 3, 5]);
        assert!(is_alone(RESTARTS) && is_alone(VALVE));
    }

    #[test]
    fn lines_are_shown_without_the_payload() {
        let buffered = "soil-1: uplink 12 on port 2: 3137, buffered until it is committed";
        assert_eq!(without_payload(buffered), "soil-1: uplink 12, buffered until it is committed");
        assert_eq!(without_payload("soil-1: joined as 00000001"), "soil-1: joined as 00000001");
    }
}
