//! The main loop of `tern demo`. Devices activate and send sensor readings, and an application
//! responds to some readings with a downlink. Every MQTT event is printed. If there are several
//! nodes, one node is killed and restarted.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use api::wire::DemoStatus;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::{GpsTime, Instant, Now};
use emulator::{AppUplink, DeviceEffect, ForwarderConfig, GlobalConf, GpsConfig, Protocol, Sent};
use lorawan::{DevEui, GatewayEui, Region};
use mqtt::{ClientConfig, Version};
use runtime::SystemClock;
use serde_json::json;
use tokio::sync::mpsc;

use super::firmware::{self, FirmwareUpdate, PACKAGE_PORTS};
use super::lamps::Lamps;
use super::mqtt_client::MqttClient;
use super::outage::{Outage, OutageStep};
use super::output::{Event, Output, readable, time_of_day};
use super::processes::{Node, Nodes};
use super::provision::{GATEWAYS, Provisioned, provision};
use super::sensor::{Quantity, Sensor};
use super::stats::Stats;
use super::webhook::Webhook;
use super::{DemoArgs, DemoError};
use crate::fleet::{Fleet, FleetConfig, FleetEvent};

/// Maximum time that a single-node demo waits for outstanding frames and events before it exits.
const DRAIN_MAX: Duration = Duration::from_secs(3);
/// Maximum time that a multi-node demo waits for outstanding frames and events before it exits.
/// This timeout allows enough time for a killed node to restart.
const CLUSTER_DRAIN_MAX: Duration = Duration::from_secs(20);
/// Interval at which the demo checks whether any device is due to activate or send an uplink.
pub(super) const STEP: Duration = Duration::from_millis(100);
/// Interval at which the demo prints the numbers of accepted, delivered and lost uplinks.
const STATS_EVERY: Duration = Duration::from_secs(5);
/// Delay before the MQTT subscriber tries to connect to the next node.
const RECONNECT_EVERY: Duration = Duration::from_millis(200);
/// Session expiry interval of the demo's MQTT subscriber, in seconds.
const SESSION_S: u32 = 600;
/// FPort of the readings.
const READING_PORT: u8 = 2;
/// The demo application queues a downlink each time a device has sent this many uplinks.
const DOWNLINK_EVERY: u32 = 3;
/// Interval between the uplinks of a lamp or a valve, which leaves time for downlinks.
const ACTUATOR_EVERY: Duration = Duration::from_secs(60);
/// Capacity of the channel that carries events from the simulated gateways and devices.
const FLEET_EVENTS_MAX: usize = 4_096;

struct Demo {
    clock: SystemClock,
    nodes: Nodes,
    fleet: Fleet,
    /// For each gateway, the index of the node that it currently sends to.
    points: Vec<usize>,
    protocols: Vec<Protocol>,
    sensors: Vec<Sensor>,
    lamps: Option<Lamps>,
    update: FirmwareUpdate,
    webhook: Webhook,
    application: String,
    client: ClientConfig,
    /// The MQTT connection on which events arrive; `None` while the subscriber is reconnecting.
    link: Option<MqttClient>,
    /// Receives each newly opened MQTT connection, with the index of the node that accepted it.
    links: mpsc::Receiver<(usize, MqttClient)>,
    found: mpsc::Sender<(usize, MqttClient)>,
    output: Output,
    stats: Stats,
    /// The next time at which to print the uplink statistics.
    stats_at: Instant,
}

/// Runs the demo until the requested duration has elapsed or the user interrupts it.
pub(super) async fn run(args: &DemoArgs, output: Output) -> Result<(), DemoError> {
    let region = Region::from_name(&args.region)?;
    let how_many =
        if args.nodes == 1 { "a node".to_owned() } else { format!("{} nodes", args.nodes) };
    let text = format!("Starting {how_many} on loopback, in a temporary folder.");
    output.note(&text, &json!({"note": "starting", "nodes": args.nodes}))?;
    let mut interrupted = Box::pin(interrupted());
    let nodes = tokio::select! {
        nodes = Nodes::start(args.nodes, region.name) => nodes?,
        () = &mut interrupted => return Ok(()),
    };
    let provisioned =
        provision(&nodes.all[0].admin(), nodes.all.len(), region, args.devices, false)?;
    let reset = nodes.all[0].admin().post("/api/v1/users/admin/reset-password", &json!({}))?;
    let password = reset["password"].as_str().unwrap_or_default();
    let webhook = Webhook::create(&nodes.all[0].admin(), &provisioned.application).await?;
    let (report, events) = mpsc::channel(FLEET_EVENTS_MAX);
    let mut demo = Demo::open(nodes, provisioned, webhook, region, output, report)?;
    demo.greet(region, password, args.duration.is_none())?;
    demo.run(args.duration, events, interrupted).await?;
    demo.close()
}

impl Demo {
    fn open(
        nodes: Nodes,
        mut provisioned: Provisioned,
        webhook: Webhook,
        region: &'static Region,
        output: Output,
        report: mpsc::Sender<FleetEvent>,
    ) -> Result<Self, DemoError> {
        let admin = nodes.all[0].admin();
        let protocols = super::provision::add_connected(&admin, region, &mut provisioned)?;
        let lamps = Lamps::create(&admin, region, &mut provisioned)?;
        let update = FirmwareUpdate::create(&admin, region, &provisioned)?;
        let has_valve = provisioned.sensors.iter().any(|one| one.quantity == Quantity::Valve);
        let forwarder = |(gateway, seed): (&GatewayEui, u8)| {
            let conf = GlobalConf::mixed(region, usize::from(seed));
            let mut config = ForwarderConfig::new(*gateway, conf, [seed; 32]);
            config.protocol = protocols[usize::from(seed) - 1].clone();
            config.gps = has_valve.then(|| GpsConfig::new(GpsTime::default(), region));
            if nodes.all.len() > 1 {
                // Make the gateways send PULL_DATA frequently. When a gateway switches nodes, the
                // new node needs a PULL_DATA from the gateway before it can send downlinks.
                config.keepalive = Duration::from_secs(1);
            }
            config
        };
        let config = FleetConfig {
            servers: protocols
                .iter()
                .zip(nodes.all.iter().cycle())
                .map(|(protocol, node)| node.address_for(protocol))
                .collect(),
            gateways: provisioned.gateways.iter().zip(1..).map(forwarder).collect(),
            devices: provisioned.devices,
        };
        // If the channel is full, the event is dropped, and the demo's final statistics will be too
        // low.
        let fleet = Fleet::start(config, move |event| drop(report.try_send(event)));
        let fleet = fleet.map_err(|source| DemoError::Io { what: "gateways", source })?;
        let client =
            ClientConfig::new(Version::V5, "tern-demo").account("demo", &provisioned.password);
        let (found, links) = mpsc::channel(1);
        let clock = SystemClock::start();
        let stats_at = clock.now().instant + STATS_EVERY;
        let servers = nodes.all.len();
        let demo = Self {
            clock,
            nodes,
            fleet,
            points: (0..provisioned.gateways.len()).map(|gateway| gateway % servers).collect(),
            protocols,
            sensors: provisioned.sensors,
            lamps,
            update,
            webhook,
            application: provisioned.application,
            client: client.persistent(SESSION_S),
            link: None,
            links,
            found,
            output,
            stats: Stats::default(),
            stats_at,
        };
        demo.connect();
        Ok(demo)
    }

    fn greet(&self, region: &Region, password: &str, endless: bool) -> Result<(), DemoError> {
        let join = |addresses: Vec<String>| addresses.join(", ");
        let udp = join(self.nodes.all.iter().map(|node| node.udp.to_string()).collect());
        let mqtt = join(self.nodes.all.iter().map(|node| node.mqtt.to_string()).collect());
        let url = |node: &Node| format!("http://{}/", node.http);
        let page = self.nodes.all.iter().map(url).collect::<Vec<_>>().join("  ");
        let (data, device) = (self.nodes.all[0].data(), &self.sensors[0].name);
        let text = format!(
            "{} simulated gateways send to udp {udp}, and a Basics Station and an MQTT Forwarder \
             connect;\n{} devices ({}) join through them.\n\
             To watch them in a browser, log in as admin with the password {password} at\n  \
             {page}\n\
             To send a downlink to one of them, type this in a second terminal:\n  \
             tern --data {} queue push {device} --fport 10 --hex 414243\n\
             Events as MQTT delivers them from tcp {mqtt}, and what devices hear{}:\n",
            self.protocols.iter().filter(|it| **it == Protocol::Udp).count(),
            self.sensors.len(),
            region.name,
            data.display(),
            if endless { " (Ctrl-C ends)" } else { "" },
        );
        let page = url(&self.nodes.all[0]);
        let json =
            json!({"note": "ready", "udp": udp, "mqtt": mqtt, "page": page, "password": password});
        self.output.note(&text, &json)
    }

    async fn run(
        &mut self,
        duration: Option<Duration>,
        mut events: mpsc::Receiver<FleetEvent>,
        mut interrupted: impl Future<Output = ()> + Unpin,
    ) -> Result<(), DemoError> {
        let begun = self.now();
        for (number, sensor) in (0..).zip(&mut self.sensors) {
            sensor.next = begun + Duration::from_millis(350) * number;
        }
        let end = duration.map(|duration| begun + duration);
        let mut outage = Outage::new(self.nodes.all.len(), begun, duration);
        let mut closing = None;
        let mut steps = tokio::time::interval(STEP);
        loop {
            tokio::select! {
                message = next_message(&mut self.link) => match message {
                    Some(message) => if let Some(event) = Event::read(&message) {
                        self.take(&event)?;
                    },
                    None => self.unlinked()?,
                },
                Some((node, link)) = self.links.recv() => self.linked(node, link)?,
                Some(event) = events.recv() => self.watch(event)?,
                _ = steps.tick() => {
                    let now = self.now();
                    if closing.is_none() && end.is_some_and(|end| end <= now) {
                        closing = Some(now + self.drain_max());
                    }
                    self.step_outage(now, &mut outage)?;
                    match closing {
                        Some(until) if until <= now => return Ok(()),
                        Some(_) if self.stats.is_complete() && !outage.is_on() => return Ok(()),
                        Some(_) => {}
                        None if outage.is_on() => self.act(now),
                        None => {
                            self.act(now);
                            self.step_groups(now)?;
                        }
                    }
                }
                () = &mut interrupted, if closing.is_none() => {
                    closing = Some(self.now() + self.drain_max());
                }
            }
        }
    }

    fn now(&self) -> Instant {
        self.clock.now().instant
    }

    fn drain_max(&self) -> Duration {
        if self.nodes.all.len() == 1 { DRAIN_MAX } else { CLUSTER_DRAIN_MAX }
    }

    /// Performs the next scripted step, such as killing or restarting a node, if that step is due.
    /// Also prints the uplink statistics periodically.
    fn step_outage(&mut self, now: Instant, outage: &mut Outage) -> Result<(), DemoError> {
        if let Some(error) = self.nodes.ended() {
            return Err(error);
        }
        let (points, protocols) = (&self.points, &self.protocols);
        let names = |node: usize| {
            let at = |(number, (_, name)): (usize, &(u64, &'static str))| {
                (points.get(number) == Some(&node) && protocols[number] == Protocol::Udp)
                    .then_some(*name)
            };
            GATEWAYS.iter().enumerate().filter_map(at).collect()
        };
        if let Some(OutageStep { text, json, point }) = outage.step(now, &mut self.nodes, names)? {
            self.output.note(&format!("{}   >>>   {text}", self.time()), &json)?;
            self.show_stats(Some(now))?;
            if let Some((from, to)) = point {
                self.point(from, to);
            }
        }
        if self.stats_at <= now {
            self.show_stats(Some(now))?;
        }
        if outage.is_on() {
            self.stats.outage_at = Some(now);
        }
        self.nodes.control.shared().status = DemoStatus {
            is_running: true,
            nodes: self.nodes.all.iter().map(|node| node.short.clone()).collect(),
            outage: outage.describe(&self.nodes),
            posted: self.webhook.posted(),
            ..self.stats.status(now)
        };
        Ok(())
    }

    /// Dims the lamps and follows the firmware update. The calls block, so they wait out an outage.
    fn step_groups(&mut self, now: Instant) -> Result<(), DemoError> {
        let admin = self.nodes.all[0].admin();
        let lamps = self.lamps.as_mut().and_then(|lamps| lamps.step(now, &admin, &self.sensors));
        let update = self.update.step(now, &admin, &self.sensors);
        for (note, text) in [("multicast", lamps), ("firmware", update)] {
            let Some(text) = text else { continue };
            let line = format!("{}   >>>   {text}", self.time());
            self.output.note(&line, &json!({"note": note, "text": text}))?;
        }
        Ok(())
    }

    fn show_stats(&mut self, now: Option<Instant>) -> Result<(), DemoError> {
        self.stats_at = self.now() + STATS_EVERY;
        if self.nodes.all.len() == 1 {
            return Ok(());
        }
        let text = format!("{}   ===   {}", self.time(), self.stats.line(now));
        self.output.note(&text, &self.stats.json(now))
    }

    /// Redirects the gateways that were originally assigned to node `origin`, so that they send to
    /// node `to`.
    fn point(&mut self, origin: usize, to: usize) {
        let nodes = self.nodes.all.len();
        for (gateway, point) in self.points.iter_mut().enumerate() {
            if gateway % nodes == origin {
                *point = to;
                // Ignore errors. Redirecting fails only if the gateway simulation has ended or is
                // not keeping up with its commands.
                let _ = self
                    .fleet
                    .redirect(gateway, self.nodes.all[to].address_for(&self.protocols[gateway]));
            }
        }
    }

    /// Spawns a task that tries each node in turn until one accepts the MQTT subscriber's
    /// connection.
    fn connect(&self) {
        let brokers: Vec<SocketAddr> = self.nodes.all.iter().map(|node| node.mqtt).collect();
        let (client, found) = (self.client.clone(), self.found.clone());
        tokio::spawn(async move {
            for (node, broker) in brokers.iter().enumerate().cycle() {
                let link = MqttClient::open(*broker, client.clone(), &["application/#"]).await;
                if let Ok(link) = link {
                    // Ignore errors, which only mean that the demo has ended.
                    let _ = found.send((node, link)).await;
                    return;
                }
                tokio::time::sleep(RECONNECT_EVERY).await;
            }
        });
    }

    fn unlinked(&mut self) -> Result<(), DemoError> {
        self.link = None;
        if self.nodes.all.len() == 1 {
            return Err(DemoError::Failed("the MQTT connection ended".into()));
        }
        self.connect();
        Ok(())
    }

    fn linked(&mut self, node: usize, link: MqttClient) -> Result<(), DemoError> {
        self.link = Some(link);
        if self.nodes.all.len() == 1 {
            return Ok(());
        }
        let name = &self.nodes.all[node].short;
        let text = format!("{}   >>>   the subscriber uses {name}", self.time());
        self.output.note(&text, &json!({"note": "subscriber", "node": name}))
    }

    /// Returns the time of day as text.
    fn time(&self) -> String {
        time_of_day(self.clock.now().wall)
    }

    /// Sends the next join-request or sensor reading for each device whose timer has expired.
    fn act(&mut self, now: Instant) {
        for (number, sensor) in (0..).zip(&mut self.sensors) {
            if sensor.next > now || sensor.is_updating {
                continue;
            }
            if !sensor.joined {
                // A join-accept arrives no earlier than 5 s after the join-request, and the device
                // waits 6 s for the join-accept.
                sensor.next = now + Duration::from_secs(8);
                let _ = self.fleet.join(sensor.dev_eui);
                continue;
            }
            sensor.uplinks += 1;
            sensor.next = now + Duration::from_millis(4_500) + Duration::from_millis(370) * number;
            if matches!(sensor.quantity, Quantity::Lamp | Quantity::Valve) {
                sensor.next = now + ACTUATOR_EVERY;
            }
            let reading = sensor.quantity.reading(sensor.uplinks);
            let uplink = match sensor.uplinks % 2 {
                0 => AppUplink::confirmed(READING_PORT, reading),
                _ => AppUplink::unconfirmed(READING_PORT, reading),
            };
            let _ = self.fleet.send(sensor.dev_eui, uplink);
        }
    }

    /// Counts and prints the events of the simulated devices and gateways.
    fn watch(&mut self, event: FleetEvent) -> Result<(), DemoError> {
        let Now { instant: now, .. } = self.clock.now();
        let (dev_eui, effect) = match event {
            FleetEvent::Device { dev_eui, effect } => (dev_eui, effect),
            FleetEvent::Accepted { frame, .. } => {
                self.stats.accepted(now, &frame);
                return Ok(());
            }
            FleetEvent::Refused { .. }
            | FleetEvent::Transmitted { .. }
            | FleetEvent::Decided { .. }
            | FleetEvent::Dropped { .. } => return Ok(()),
        };
        self.watch_device(now, dev_eui, effect)
    }

    fn watch_device(
        &mut self,
        now: Instant,
        dev_eui: DevEui,
        effect: DeviceEffect,
    ) -> Result<(), DemoError> {
        let time = self.time();
        let Some(sensor) = self.sensors.iter_mut().find(|sensor| sensor.dev_eui == dev_eui) else {
            return Ok(());
        };
        match effect {
            DeviceEffect::Joined { .. } => {
                sensor.joined = true;
                sensor.next = now + Duration::from_millis(300);
            }
            DeviceEffect::Transmit { sent: Sent::Data { fcnt, attempt }, frame } => {
                let dev_eui = dev_eui.to_string();
                self.stats.transmitted(frame.phy_payload, dev_eui, fcnt, attempt > 1);
            }
            DeviceEffect::Delivered(down) if PACKAGE_PORTS.contains(&down.f_port) => {}
            DeviceEffect::Delivered(down) => {
                self.stats.heard += 1;
                let what = format!("#{:<4} {}", down.fcnt, readable(&down.payload));
                self.output.heard(&time, &sensor.name, &what)?;
                // Schedule the device's next uplink soon, because that uplink is needed to
                // acknowledge a confirmed downlink.
                if down.confirmed {
                    sensor.next = sensor.next.min(now + Duration::from_millis(1_500));
                }
            }
            DeviceEffect::Done { fcnt, acked: true, .. } => {
                self.stats.answered += 1;
                let what = format!("#{fcnt:<4} its uplink is acknowledged");
                self.output.heard(&time, &sensor.name, &what)?;
            }
            DeviceEffect::Multicast { downlink, .. } => {
                let is_fragment = PACKAGE_PORTS.contains(&downlink.f_port);
                let what =
                    if is_fragment { "a fragment".into() } else { readable(&downlink.payload) };
                let what = format!("#{:<4} {what} by multicast", downlink.fcnt);
                self.output.heard(&time, &sensor.name, &what)?;
            }
            DeviceEffect::Image { data, .. } => {
                sensor.is_updating = false;
                let verdict = if data == firmware::image() { "as sent" } else { "NOT as sent" };
                let what = format!("the whole image: {} bytes, {verdict}", data.len());
                self.output.heard(&time, &sensor.name, &what)?;
            }
            DeviceEffect::Status(status) => {
                if let Some(what) = sensor.follow(status) {
                    self.output.heard(&time, &sensor.name, &what)?;
                }
            }
            DeviceEffect::Time { .. } => {
                let is_valve = sensor.quantity == Quantity::Valve;
                let what =
                    if is_valve { "the time; a beacon is due within 128 s" } else { "the time" };
                self.output.heard(&time, &sensor.name, what)?;
            }
            DeviceEffect::Transmit { .. }
            | DeviceEffect::Judged(_)
            | DeviceEffect::JoinFailed
            | DeviceEffect::LinkCheck { .. }
            | DeviceEffect::Done { .. } => {}
        }
        Ok(())
    }

    /// Counts and prints an MQTT event, and responds to some uplink events by queuing a downlink.
    fn take(&mut self, event: &Event) -> Result<(), DemoError> {
        let dev_eui = event.text("/deviceInfo/devEui").to_owned();
        let id = event.text("/deduplicationId").to_owned();
        let is_reading = event.body["fPort"] == READING_PORT;
        self.output.event(event)?;
        match event.kind.as_str() {
            "join" => {
                self.stats.joined.insert(dev_eui);
            }
            "up" if self.stats.delivered(&dev_eui, event.fcnt(), &id) && is_reading => {
                self.queue_downlink(&dev_eui)?
            }
            "ack" => {
                self.stats.acknowledged.insert(id);
            }
            _ => {}
        }
        Ok(())
    }

    /// Queues a downlink in response to some of the uplinks, as a real application would. The
    /// downlinks alternate between confirmed and unconfirmed. A door switches the first lamp,
    /// and a soil sensor the first valve.
    fn queue_downlink(&mut self, dev_eui: &str) -> Result<(), DemoError> {
        let find = self.sensors.iter().find(|sensor| sensor.dev_eui.to_string() == dev_eui);
        let (Some(sensor), Some(link)) = (find, &self.link) else { return Ok(()) };
        let follows = |one: &&Sensor| match sensor.quantity {
            Quantity::Door => one.quantity == Quantity::Lamp && one.uplinks > 0,
            Quantity::Moisture => {
                one.is_in_class_b && sensor.uplinks.is_multiple_of(DOWNLINK_EVERY)
            }
            Quantity::Temperature | Quantity::Meter | Quantity::Lamp | Quantity::Valve => false,
        };
        let (dev_eui, text, confirmed) = match self.sensors.iter().find(follows) {
            Some(one) if sensor.uplinks.is_multiple_of(2) => (one.dev_eui, "off".to_owned(), false),
            Some(one) => (one.dev_eui, "on".to_owned(), false),
            None if !sensor.uplinks.is_multiple_of(DOWNLINK_EVERY) => return Ok(()),
            None => (
                sensor.dev_eui,
                format!("hello, {}", sensor.name),
                (sensor.uplinks / DOWNLINK_EVERY) % 2 == 1,
            ),
        };
        let command = json!({
            "devEui": dev_eui.to_string(),
            "fPort": 10,
            "confirmed": confirmed,
            "data": STANDARD.encode(text),
        });
        let topic = format!("application/{}/device/{dev_eui}/command/down", self.application);
        let published = link.publish(&topic, command.to_string().into_bytes());
        // Publishing can fail because the demo has just killed the node that the MQTT client uses.
        // Ignore that error. A single-node demo never kills its node, so a publish error there is
        // unexpected and fatal.
        self.stats.queued += u32::from(published.is_ok());
        match published {
            Err(source) if self.nodes.all.len() == 1 => Err(DemoError::Io { what: "MQTT", source }),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Prints the summary, and stops the nodes.
    ///
    /// * Errors: fails if no device managed to activate. A demo with several nodes also fails if an
    ///   accepted uplink was lost.
    fn close(mut self) -> Result<(), DemoError> {
        self.output.blank()?;
        self.show_stats(None)?;
        for line in self.stats.summary(self.sensors.len()) {
            self.output.text(&line)?;
        }
        let (lost, joined) = (self.stats.lost(None), !self.stats.joined.is_empty());
        let (output, many) = (self.output, self.nodes.all.len() > 1);
        drop(self);
        output.text("The nodes have ended, and their data is deleted.")?;
        if !joined {
            return Err(DemoError::Failed("no device has joined: the time was too short".into()));
        }
        if many && lost > 0 {
            let text = format!("{lost} uplinks were accepted from a gateway and then lost");
            return Err(DemoError::Failed(text));
        }
        Ok(())
    }
}

/// Waits for the MQTT subscriber's next message. If there is no connection, the future never
/// resolves.
async fn next_message(link: &mut Option<MqttClient>) -> Option<super::mqtt_client::Message> {
    match link {
        Some(link) => link.message().await,
        None => std::future::pending().await,
    }
}

/// Waits for Ctrl-C or SIGTERM.
pub(super) async fn interrupted() {
    let Ok(mut terminated) =
        tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())
    else {
        let _ = tokio::signal::ctrl_c().await;
        return;
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminated.recv() => {}
    }
}
