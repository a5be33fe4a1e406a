//! The life of a station's connections: discovery, CUPS, and the one that carries frames.

use std::net::SocketAddr;

use clock::{Duration, GpsTime, Instant, Now, WallTime};
use lorawan::{Downlink, DownlinkTiming, GatewayEui, Region, TxStatus, Uplink};

use super::{Admission, Blocked, Connections, Dialect, Failure, Proof, Registry, Timer};
use crate::station::bands::Bands;
use crate::station::upstream::{self, Upstream};
use crate::station::{Line, MESSAGE_BYTES_MAX, Request, cups, discovery, router_config};
use crate::{BeaconPlan, Output};

/// How long a station has to close its connection when it is asked to.
const CLOSING_MAX: Duration = Duration::from_secs(2);
/// Time for the request and the first message.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// `router_config` restarts the radio, which takes seconds. In this time a station does not answer,
/// and can still send frames of its connection before.
const RADIO_STARTS: Duration = Duration::from_secs(5);
/// A station with this many bytes unread is given up. It has room for 16 KiB of downlinks.
const UNSENT_BYTES_MAX: usize = 64 << 10;
/// A connection counts as stalled if a ping is unanswered for this long beyond its round trip.
const STALLED_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum Stage {
    Opened,
    Discovery(Box<Request>),
    AwaitsVersion(GatewayEui, Proof),
    Frames(GatewayEui),
    /// The path has ended, and the station is asked to close. Its frames are still read.
    Closing(GatewayEui, Proof, &'static Region),
}

/// A connection to a listener for stations.
#[derive(Debug)]
pub(super) struct Stream {
    from: SocketAddr,
    stage: Stage,
    /// The beginning of the next line.
    rest: Vec<u8>,
    unsent: usize,
    /// When it is closed, unless it is in [`Stage::Frames`] by then.
    deadline: Instant,
}

/// A station that has its `router_config`.
#[derive(Debug)]
pub(super) struct Station {
    proof: Proof,
    software: String,
    revision: Option<[Option<WallTime>; 2]>,
    plan: super::RadioPlan,
    beacons: Option<BeaconPlan>,
    /// Whether its latest uplink had a GPS time, or it has asked for the time since.
    has_gps: bool,
    /// Relates the node's two clocks, for downlinks at a GPS time.
    reviewed_at: Now,
    configured_at: Instant,
    /// The session byte of its latest uplink.
    pub(super) session: Option<u8>,
    pub(super) bands: Bands,
    /// When the oldest unanswered ping has left.
    pinged_at: Option<Instant>,
    /// Versions before 2.0.4 never answer a ping.
    has_answered: bool,
}

impl Station {
    pub(super) const fn region(&self) -> &'static Region {
        self.plan.region
    }

    /// Returns whether a downlink would wait in the connection, and go out late or never.
    pub(super) fn is_stalled(&self, now: Instant, round_trip: Duration) -> bool {
        let is_overdue = |at| now.since(at) > STALLED_AFTER + round_trip;
        self.has_answered && self.pinged_at.is_some_and(is_overdue)
    }

    /// Returns whether a ping must go with a downlink. A station says nothing about one that it
    /// drops, so only the pong shows that the connection carries anything.
    pub(super) fn begin_ping(&mut self, now: Instant) -> bool {
        let is_due = self.has_answered && self.pinged_at.is_none();
        self.pinged_at = self.pinged_at.or(is_due.then_some(now));
        is_due
    }

    /// Books the band of a downlink, or returns why it must not go to the station.
    pub(super) fn book(
        &mut self,
        now: Instant,
        flight: u16,
        downlink: &Downlink,
    ) -> Result<(), TxStatus> {
        let Now { instant, wall } = self.reviewed_at;
        let gps_time = |at: Instant| GpsTime::from_wall(wall.saturating_add(at.since(instant)));
        let start = if let DownlinkTiming::Gps(at) = downlink.timing {
            let lead = at.since_epoch().checked_sub(gps_time(now).since_epoch());
            now + lead.ok_or(TxStatus::TooLate)?
        } else {
            downlink.starts_at().unwrap_or(now)
        };
        let beacons = self.beacons.filter(|_| self.has_gps);
        if beacons.is_some_and(|it| self.bands.meets_beacon(it, downlink, gps_time(start))) {
            Err(TxStatus::CollisionBeacon)
        } else if self.bands.book(now, flight, downlink, start) {
            Ok(())
        } else {
            Err(TxStatus::DutyCycleOverflow)
        }
    }
}

impl Connections {
    /// Sets whether stations may connect.
    pub const fn set_taking_stations(&mut self, takes: bool) {
        self.takes_stations = takes;
    }

    /// Returns whether any station is connected.
    pub fn has_stations(&self) -> bool {
        !self.streams.is_empty()
    }

    /// Takes no more stations, and asks those that are connected to close.
    ///
    /// * `all`: also those with a downlink under way.
    pub fn close_stations(&mut self, now: Instant, all: bool) {
        self.takes_stations = false;
        for stream in self.streams.keys().copied().collect::<Vec<_>>() {
            match self.streams.get(&stream).map(|own| &own.stage) {
                Some(&Stage::Frames(gateway)) if all || self.flights_of(gateway) == 0 => {
                    self.end_path(now, gateway, None);
                }
                Some(Stage::Opened | Stage::Discovery(_) | Stage::AwaitsVersion(..)) => {
                    self.close(stream);
                }
                Some(Stage::Frames(_) | Stage::Closing(..)) | None => {}
            }
        }
    }

    /// Asks a station to close its connection, and goes on reading its frames until it has.
    ///
    /// A station gets no acknowledgements, so it never sends a frame again.
    /// Source: RFC 6455 §7.1.2 (the closing handshake).
    pub(super) fn shut_down(&mut self, now: Instant, stream: u64, station: &Station) {
        let Some(own) = self.streams.get_mut(&stream) else { return };
        let Stage::Frames(gateway) = own.stage else { return };
        own.stage = Stage::Closing(gateway, station.proof, station.region());
        own.deadline = now + CLOSING_MAX;
        self.timers.insert((own.deadline, Timer::Stream(stream)));
        self.outputs.push_back(Output::Shutdown { stream });
    }

    /// Closes a connection that has not begun or not ended in time.
    pub(super) fn expire(&mut self, now: Instant, stream: u64) {
        if self.streams.get(&stream).is_some_and(|own| matches!(own.stage, Stage::Closing(..))) {
            self.close(stream);
        } else {
            self.refuse(now, stream, None, Failure::Silent);
        }
    }

    /// Returns what a station has said of its program.
    pub fn software(&self, gateway: GatewayEui) -> Option<&str> {
        self.station(gateway).map(|station| station.software.as_str())
    }

    /// Returns where a station refuses to send.
    pub fn blocked(&self, now: Instant, gateway: GatewayEui) -> Vec<Blocked> {
        self.station(gateway).map(|station| station.bands.blocked(now)).unwrap_or_default()
    }

    fn station(&self, gateway: GatewayEui) -> Option<&Station> {
        let Dialect::Station(station) = &self.gateways.get(&gateway)?.path.as_ref()?.dialect else {
            return None;
        };
        Some(station)
    }

    /// Handles a new connection to a listener for stations.
    pub fn handle_opened(&mut self, now: Instant, stream: u64, from: SocketAddr) {
        if !self.takes_stations {
            return self.outputs.push_back(Output::Close { stream });
        }
        let deadline = now + SILENCE_MAX;
        self.timers.insert((deadline, Timer::Stream(stream)));
        let own = Stream { from, stage: Stage::Opened, rest: Vec::new(), unsent: 0, deadline };
        self.streams.insert(stream, own);
    }

    /// Records that the socket has taken bytes.
    pub fn handle_drained(&mut self, stream: u64, bytes: usize) {
        if let Some(stream) = self.streams.get_mut(&stream) {
            stream.unsent = stream.unsent.saturating_sub(bytes);
        }
    }

    /// Handles the next bytes of a connection, which are [`Line`]s.
    pub fn handle_bytes(&mut self, now: Now, stream: u64, bytes: &[u8], registry: &dyn Registry) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let Some(own) = self.streams.get_mut(&stream) else { return };
            own.rest.extend_from_slice(part);
            let failure = if own.rest.len() > 2 * MESSAGE_BYTES_MAX {
                Some(Failure::unreadable("it is too long"))
            } else if own.unsent > UNSENT_BYTES_MAX {
                Some(Failure::NoAnswer)
            } else if part.ends_with(b"\n") {
                let line = std::mem::take(&mut own.rest);
                self.handle_line(now, stream, Line::parse(&line), registry).err()
            } else {
                None
            };
            failure.into_iter().for_each(|failure| self.refuse(now.instant, stream, None, failure));
        }
    }

    fn handle_line(
        &mut self,
        now: Now,
        stream: u64,
        line: Line<'_>,
        registry: &dyn Registry,
    ) -> Result<(), Failure> {
        let Some(own) = self.streams.get_mut(&stream) else { return Ok(()) };
        match (line, &own.stage) {
            (Line::Failed(failure), _) => return Err(failure),
            (Line::Message(json), Stage::Opened) => {
                let request = serde_json::from_slice(json).map_err(Failure::unreadable)?;
                return self.handle_request(now.instant, stream, request, registry);
            }
            (Line::Message(json), Stage::Discovery(request)) => {
                let (answer, failure) = discovery::answer(json, request, &self.settings, registry)?;
                self.write(stream, Line::encode(&answer));
                self.finish(now.instant, stream, failure);
            }
            (Line::Message(json), &Stage::AwaitsVersion(gateway, proof)) => {
                if let Upstream::Version(software) = Upstream::parse(json)? {
                    self.configure(now, stream, (gateway, proof), software, registry)?;
                }
            }
            (Line::Message(json), &Stage::Frames(gateway)) => {
                let from = own.from;
                if let Err(failure) = self.handle_message(now, (stream, gateway), json) {
                    self.fail(now.instant, from, Some(gateway), failure);
                }
            }
            (Line::Message(json), &Stage::Closing(gateway, proof, region)) => {
                // It has no path any more, so no review finds it.
                registry.admit(gateway, &proof)?;
                let from = own.from;
                if let Err(failure) = self.handle_last_message(now.instant, gateway, region, json) {
                    self.fail(now.instant, from, Some(gateway), failure);
                }
            }
            (Line::Pong, &Stage::Frames(gateway)) => self.handle_pong(now.instant, gateway),
            (Line::Pong, _) => {}
        }
        Ok(())
    }

    fn handle_request(
        &mut self,
        now: Instant,
        stream: u64,
        request: Request,
        registry: &dyn Registry,
    ) -> Result<(), Failure> {
        if request.body.is_some() {
            let (response, failure) = cups::answer(&request, &self.settings, registry);
            self.write(stream, response);
            self.finish(now, stream, failure);
            return Ok(());
        }
        let Some(own) = self.streams.get_mut(&stream) else { return Ok(()) };
        let Some(gateway) = request.gateway()? else {
            own.stage = Stage::Discovery(Box::new(request));
            return Ok(());
        };
        own.stage = Stage::AwaitsVersion(gateway, request.proof());
        registry.admit(gateway, &request.proof()).map(drop)
    }

    fn configure(
        &mut self,
        now: Now,
        stream: u64,
        (gateway, proof): (GatewayEui, Proof),
        software: String,
        registry: &dyn Registry,
    ) -> Result<(), Failure> {
        let admission = registry.admit(gateway, &proof)?;
        let plan = registry.radio_plan(gateway).map_err(Failure::Plan)?;
        let beacons = self.class_b.beacons(now.instant, plan.region, registry);
        let config = router_config::encode(&plan, beacons, now.wall).map_err(Failure::Plan)?;
        let Some(own) = self.streams.get_mut(&stream) else { return Ok(()) };
        own.stage = Stage::Frames(gateway);
        let (from, deadline) = (own.from, own.deadline);
        let station = Station {
            proof,
            software,
            revision: registry.revision(gateway),
            bands: Bands::of(router_config::region_name(&plan)),
            plan,
            beacons,
            has_gps: false,
            reviewed_at: now,
            configured_at: now.instant,
            session: None,
            pinged_at: None,
            has_answered: false,
        };
        self.timers.remove(&(deadline, Timer::Stream(stream)));
        let first_ping = RADIO_STARTS.min(self.settings.ping_interval);
        self.timers.insert((now.instant + first_ping, Timer::Ping(gateway, stream)));
        self.open_path(now.instant, (stream, from), gateway, Dialect::Station(Box::new(station)));
        self.write(stream, Line::encode(&config));
        let is_next = admission == Admission::Next;
        self.outputs.extend(is_next.then_some(Output::NextCredentialUsed { gateway }));
        Ok(())
    }

    /// Checks the credentials again, and sends a plan or beacons that have changed.
    pub(super) fn review_station(
        &mut self,
        now: Now,
        gateway: GatewayEui,
        registry: &dyn Registry,
    ) -> Result<(), Failure> {
        let Some(stream) = self.stream_of(gateway) else { return Ok(()) };
        let Some(entry) = self.gateways.get_mut(&gateway) else { return Ok(()) };
        let Some(station) = entry.station() else { return Ok(()) };
        if registry.admit(gateway, &station.proof)? == Admission::Next {
            self.outputs.push_back(Output::NextCredentialUsed { gateway });
        }
        let revision = registry.revision(gateway);
        station.reviewed_at = now;
        let plan = if std::mem::replace(&mut station.revision, revision) == revision {
            station.plan.clone()
        } else {
            registry.radio_plan(gateway).map_err(Failure::Plan)?
        };
        let beacons = self.class_b.beacons(now.instant, plan.region, registry);
        if station.has_gps && station.beacons.is_some() && beacons.is_none() {
            // No `router_config` ends a station's beacons; only the end of its connection does.
            self.end_path(now.instant, gateway, None);
        } else if plan != station.plan || (beacons.is_some() && beacons != station.beacons) {
            let config = router_config::encode(&plan, beacons, now.wall).map_err(Failure::Plan)?;
            station.beacons = beacons.or(station.beacons);
            station.bands = Bands::of(router_config::region_name(&plan));
            (station.plan, station.configured_at) = (plan, now.instant);
            entry.earlier_session = station.session.take();
            self.outputs
                .push_back(Output::PathChanged { gateway, address: entry.known.last_address });
            self.write(stream, Line::encode(&config));
        }
        Ok(())
    }

    fn handle_message(
        &mut self,
        now: Now,
        (stream, gateway): (u64, GatewayEui),
        json: &[u8],
    ) -> Result<(), Failure> {
        let Some(entry) = self.gateways.get_mut(&gateway) else { return Ok(()) };
        entry.heard(now.instant);
        let earlier = entry.earlier_session;
        let Some(station) = entry.station() else { return Ok(()) };
        match &Upstream::parse(json)? {
            Upstream::Frame(frame) => {
                let mut uplink = frame.uplink(now.instant, gateway, station.region())?;
                station.has_gps = uplink.gps_time.is_some();
                let session = upstream::session_of(frame.xtime());
                let is_starting = now.instant.since(station.configured_at) < RADIO_STARTS;
                if is_starting && Some(session) == earlier {
                    uplink.tmst = None;
                } else if uplink.tmst.is_some() {
                    station.session = Some(session);
                }
                self.outputs.push_back(Output::Uplink(uplink));
            }
            Upstream::Sent { diid, xtime } => {
                self.handle_dntxed(now.instant, gateway, *diid, *xtime)
            }
            Upstream::TimeSync(txtime) => {
                station.has_gps = true;
                self.write(stream, Line::encode(&upstream::time_sync(txtime, now.wall)));
            }
            Upstream::Position(location) => {
                let stat = crate::semtech::Stat::at(*location);
                self.outputs.push_back(Output::Stat { gateway, stat });
            }
            Upstream::Version(_) | Upstream::Other => {}
        }
        Ok(())
    }

    /// Handles a message that a station has sent before it learnt that its connection ends.
    fn handle_last_message(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        region: &'static Region,
        json: &[u8],
    ) -> Result<(), Failure> {
        let message = Upstream::parse(json)?;
        if let Upstream::Frame(frame) = &message {
            // The station restarts its radio with the next connection, so no answer can be timed.
            let uplink = Uplink { tmst: None, ..frame.uplink(now, gateway, region)? };
            self.outputs.push_back(Output::Uplink(uplink));
        } else if let Upstream::Sent { diid, xtime } = message {
            self.handle_dntxed(now, gateway, diid, xtime);
        }
        Ok(())
    }

    fn handle_pong(&mut self, now: Instant, gateway: GatewayEui) {
        let Some(entry) = self.gateways.get_mut(&gateway) else { return };
        entry.known.last_seen = now;
        let Some(station) = entry.station() else { return };
        let Some(pinged_at) = station.pinged_at.take() else { return };
        let is_first = !std::mem::replace(&mut station.has_answered, true);
        entry.add_round_trip(now.since(pinged_at));
        self.outputs.extend(is_first.then_some(Output::LinkChanged { gateway }));
    }

    pub(super) fn ping(&mut self, now: Instant, gateway: GatewayEui, stream: u64) {
        let Some(entry) = self.gateways.get_mut(&gateway) else { return };
        let heard_at = entry.known.last_seen;
        let Some(station) = entry.station() else { return };
        let interval = self.settings.ping_interval;
        let silent_since = station.pinged_at.filter(|_| station.has_answered);
        if silent_since.is_some_and(|at| now.since(at.max(heard_at)) >= interval) {
            return self.disconnect(now, gateway, Some(Failure::NoAnswer));
        }
        station.pinged_at = silent_since.or(Some(now));
        self.timers.insert((now + interval, Timer::Ping(gateway, stream)));
        self.write(stream, Line::PING.to_vec());
    }

    /// Counts bytes that are to be written.
    pub(super) fn output(&mut self, stream: u64, bytes: Vec<u8>) -> Output {
        self.streams.entry(stream).and_modify(|own| own.unsent += bytes.len());
        Output::Write { stream, bytes: bytes.into() }
    }

    fn write(&mut self, stream: u64, bytes: Vec<u8>) {
        let output = self.output(stream, bytes);
        self.outputs.push_back(output);
    }

    fn finish(
        &mut self,
        now: Instant,
        stream: u64,
        failure: Option<(Option<GatewayEui>, Failure)>,
    ) {
        match failure {
            Some((gateway, failure)) => self.refuse(now, stream, gateway, failure),
            None => self.close(stream),
        }
    }

    /// Closes a connection, and reports why.
    pub(super) fn refuse(
        &mut self,
        now: Instant,
        stream: u64,
        gateway: Option<GatewayEui>,
        failure: Failure,
    ) {
        let Some(own) = self.streams.get(&stream) else { return };
        let gateway = match own.stage {
            Stage::AwaitsVersion(gateway, _)
            | Stage::Frames(gateway)
            | Stage::Closing(gateway, ..) => Some(gateway),
            Stage::Opened | Stage::Discovery(_) => gateway,
        };
        self.fail(now, own.from, gateway, failure);
        self.close(stream);
        self.handle_closed(now, stream);
    }

    pub(super) fn close(&mut self, stream: u64) {
        if self.forget(stream) {
            self.outputs.push_back(Output::Close { stream });
        }
    }

    pub(super) fn forget(&mut self, stream: u64) -> bool {
        let own = self.streams.remove(&stream);
        own.map(|own| self.timers.remove(&(own.deadline, Timer::Stream(stream)))).is_some()
    }
}
