//! The gateways whose path is a connection: Basics Stations, and clients of the MQTT broker.
//!
//! A gateway has one path, that of its newest connection, and the path ends with the connection.
//! After each call, drain [`crate::Gateways::poll_output`].

mod downlinks;
mod failure;
mod forwarders;
mod registry;
mod stations;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use clock::{Duration, Instant, Now};
use lorawan::GatewayEui;

use self::downlinks::Flight;
pub use self::failure::{Failed, Failure};
use self::forwarders::Forwarder;
use self::registry::ClassBRegions;
pub use self::registry::{Admission, Proof, RadioPlan, Registry};
use self::stations::{Station, Stream};
use crate::semtech::power::TxPowers;
use crate::semtech::{REGISTERED_MAX, UNREGISTERED_MAX};
use crate::station::StationSettings;
use crate::{KnownGateway, Output};

/// How often the other nodes hear of a path. They trust one for [`crate::PATH_AGE_MAX`].
const CONFIRM_EVERY: Duration = Duration::from_secs(20);
const MINUTE: Duration = Duration::from_secs(60);
/// Number of connections within a minute that count as flapping.
const FLAPPING: u32 = 5;
/// Number of round trips of which the median counts.
const ROUND_TRIPS: usize = 5;

/// The protocol of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The LNS protocol of Basics Station.
    Station,
    /// The topics of ChirpStack's MQTT Forwarder and Gateway Bridge.
    Mqtt,
}

/// The latest connection of a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// Its protocol.
    pub protocol: Protocol,
    /// Whether it still exists.
    pub is_open: bool,
    /// When it began.
    pub since: Instant,
    /// The median of the last round trips.
    pub round_trip: Option<Duration>,
    /// Whether the gateway acknowledges a downlink only when that is on the air.
    pub acks_on_air: bool,
    /// Whether a downlink may have a second window.
    pub takes_both_windows: bool,
}

/// Frequencies on which a station refuses to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blocked {
    /// The lowest and the highest, in hertz.
    pub range_hz: [u32; 2],
    /// When they are free again.
    pub until: Instant,
}

#[derive(Debug)]
enum Dialect {
    Station(Box<Station>),
    Mqtt(Forwarder),
}

#[derive(Debug)]
struct Path {
    stream: u64,
    dialect: Dialect,
    round_trips: VecDeque<Duration>,
    powers: TxPowers,
}

#[derive(Debug)]
struct Entry {
    known: KnownGateway,
    path: Option<Path>,
    /// When the present minute began, and the connections in it.
    connects: (Instant, u32),
    /// The session byte in the `xtime` of the connection before.
    earlier_session: Option<u8>,
}

/// A timer of a path names its stream, and means nothing once that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Stream(u64),
    Confirm(GatewayEui, u64),
    Ping(GatewayEui, u64),
    Flight(GatewayEui, u16),
}

/// All connections of gateways to one node.
#[derive(Debug, Default)]
pub struct Connections {
    settings: StationSettings,
    takes_stations: bool,
    class_b: ClassBRegions,
    streams: BTreeMap<u64, Stream>,
    gateways: BTreeMap<GatewayEui, Entry>,
    /// The paths by their stream. A Gateway Bridge has many.
    paths: BTreeSet<(u64, GatewayEui)>,
    unregistered: BTreeMap<GatewayEui, KnownGateway>,
    failures: BTreeMap<(Option<GatewayEui>, &'static str), Failed>,
    flights: BTreeMap<(GatewayEui, u16), Flight>,
    last_flight: u16,
    timers: BTreeSet<(Instant, Timer)>,
    outputs: VecDeque<Output>,
}

fn first_heard(now: Instant, from: SocketAddr) -> KnownGateway {
    let (first_seen, last_seen, last_address) = (now, now, from);
    KnownGateway { first_seen, last_seen, last_address, datagrams: 0, path_at: None, link: None }
}

impl Entry {
    fn heard(&mut self, now: Instant) {
        self.known.last_seen = now;
        self.known.datagrams += 1;
    }

    fn add_round_trip(&mut self, took: Duration) {
        let (Some(path), Some(link)) = (&mut self.path, &mut self.known.link) else { return };
        path.round_trips.truncate(ROUND_TRIPS - 1);
        path.round_trips.push_front(took);
        let mut sorted: Vec<_> = path.round_trips.iter().copied().collect();
        sorted.sort();
        link.round_trip = Some(sorted[(sorted.len() - 1) / 2]);
    }

    fn station(&mut self) -> Option<&mut Station> {
        let Dialect::Station(station) = &mut self.path.as_mut()?.dialect else { return None };
        Some(station)
    }
}

impl Connections {
    /// Creates the connections of a node. It takes no stations yet.
    pub fn new(settings: StationSettings) -> Self {
        Self { settings, ..Self::default() }
    }

    /// Returns what is known of a gateway that has had a connection.
    pub(crate) fn known(&self, gateway: GatewayEui) -> Option<KnownGateway> {
        self.gateways.get(&gateway).map(|entry| entry.known)
    }

    pub(crate) fn gateways(&self) -> impl Iterator<Item = GatewayEui> {
        self.gateways.keys().copied()
    }

    pub(crate) fn unregistered(&self) -> impl Iterator<Item = (GatewayEui, KnownGateway)> {
        self.unregistered.iter().map(|(gateway, known)| (*gateway, *known))
    }

    /// Returns the number of gateways that are connected with a protocol.
    pub fn count(&self, protocol: Protocol) -> usize {
        let links = self.gateways.values().filter_map(|entry| entry.known.link);
        links.filter(|link| link.is_open && link.protocol == protocol).count()
    }

    /// Returns the latest failure of each kind, of a gateway or of those that named none.
    pub fn failures(&self, gateway: Option<GatewayEui>) -> impl Iterator<Item = &Failed> {
        let from = self.failures.range((gateway, "")..);
        from.take_while(move |((of, _), _)| *of == gateway).map(|(_, failed)| failed)
    }

    /// Records and reports a failure.
    pub fn fail(
        &mut self,
        now: Instant,
        from: SocketAddr,
        gateway: Option<GatewayEui>,
        failure: Failure,
    ) {
        // Anybody can make up EUIs, so those of strangers share one record.
        let key = (gateway.filter(|_| failure != Failure::Unregistered), failure.reason());
        if self.failures.len() >= REGISTERED_MAX {
            self.failures.pop_last();
        }
        let logged = self.failures.get(&key).map(|failed| failed.logged_at);
        let logged = logged.filter(|at| now.since(*at) < MINUTE);
        let failed =
            Failed { at: now, from, failure: failure.clone(), logged_at: logged.unwrap_or(now) };
        self.failures.insert(key, failed);
        if let (Some(gateway), Failure::Unregistered) = (gateway, &failure) {
            self.note_unregistered(now, from, gateway);
        }
        self.outputs.push_back(Output::Failed {
            from,
            gateway,
            failure,
            is_repeat: logged.is_some(),
        });
    }

    fn note_unregistered(&mut self, now: Instant, from: SocketAddr, gateway: GatewayEui) {
        if !self.unregistered.contains_key(&gateway) {
            let oldest = self.unregistered().min_by_key(|(_, known)| known.last_seen);
            if let Some((oldest, _)) =
                oldest.filter(|_| self.unregistered.len() >= UNREGISTERED_MAX)
            {
                self.unregistered.remove(&oldest);
            }
            self.outputs.push_back(Output::UnregisteredGateway { gateway, from });
        }
        let known = self.unregistered.entry(gateway).or_insert(first_heard(now, from));
        (known.last_seen, known.last_address, known.datagrams) = (now, from, known.datagrams + 1);
    }

    fn stream_of(&self, gateway: GatewayEui) -> Option<u64> {
        Some(self.gateways.get(&gateway)?.path.as_ref()?.stream)
    }

    /// Gives a gateway its path, and ends the one before.
    fn open_path(
        &mut self,
        now: Instant,
        (stream, from): (u64, SocketAddr),
        gateway: GatewayEui,
        dialect: Dialect,
    ) {
        self.end_path(now, gateway, Some(Failure::Replaced));
        self.unregistered.remove(&gateway);
        let is_station = matches!(dialect, Dialect::Station(_));
        let new = Entry {
            known: first_heard(now, from),
            path: None,
            connects: (now, 0),
            earlier_session: None,
        };
        let entry = self.gateways.entry(gateway).or_insert(new);
        let known = &mut entry.known;
        let before = known.link.map(|_| known.last_seen);
        (known.last_seen, known.last_address, known.path_at) = (now, from, Some(now));
        known.link = Some(Link {
            protocol: if is_station { Protocol::Station } else { Protocol::Mqtt },
            is_open: true,
            since: now,
            round_trip: None,
            acks_on_air: is_station,
            takes_both_windows: true,
        });
        entry.path = Some(Path {
            stream,
            dialect,
            round_trips: VecDeque::new(),
            powers: TxPowers::default(),
        });
        let (since, count) = entry.connects;
        entry.connects = if now.since(since) < MINUTE { (since, count + 1) } else { (now, 1) };
        let connects = entry.connects.1;
        self.paths.insert((stream, gateway));
        self.timers.insert((now + CONFIRM_EVERY, Timer::Confirm(gateway, stream)));
        self.outputs.push_back(Output::PathConfirmed { gateway, before });
        self.outputs.push_back(Output::LinkChanged { gateway });
        self.outputs.push_back(Output::PathChanged { gateway, address: from });
        if connects == FLAPPING {
            self.fail(now, from, Some(gateway), Failure::Flapping);
        }
    }

    /// Ends the path of a gateway. A station is asked to close, and is read until it has.
    fn end_path(&mut self, now: Instant, gateway: GatewayEui, failure: Option<Failure>) {
        let Some(entry) = self.gateways.get_mut(&gateway) else { return };
        let Some(Path { stream, dialect, .. }) = entry.path.take() else { return };
        let (from, known) = (entry.known.last_address, &mut entry.known);
        (known.last_seen, known.path_at) = (now, None);
        known.link = known.link.map(|link| Link { is_open: false, ..link });
        self.paths.remove(&(stream, gateway));
        if let Dialect::Station(station) = dialect {
            entry.earlier_session = station.session;
            self.shut_down(now, stream, &station);
        }
        self.outputs.push_back(Output::LinkChanged { gateway });
        failure.into_iter().for_each(|failure| self.fail(now, from, Some(gateway), failure));
    }

    /// Ends the path of a gateway that is dead or no longer trusted. A station is read no more.
    fn disconnect(&mut self, now: Instant, gateway: GatewayEui, failure: Option<Failure>) {
        if let Some(stream) = self.stream_of(gateway) {
            self.close(stream);
        }
        self.end_path(now, gateway, failure);
    }

    /// Call this when the connection of a station or an MQTT client has ended.
    pub fn handle_closed(&mut self, now: Instant, stream: u64) {
        self.forget(stream);
        while let Some((_, gateway)) = self
            .paths
            .range((stream, GatewayEui::default())..)
            .next()
            .filter(|(own, _)| *own == stream)
        {
            self.end_path(now, *gateway, None);
        }
    }

    /// Call this when another node has had a connection of a gateway for the time `age`.
    pub fn handle_connected_elsewhere(&mut self, now: Instant, gateway: GatewayEui, age: Duration) {
        let own = self.known(gateway).and_then(|known| known.link);
        if own.is_some_and(|link| now.since(link.since) > age) {
            self.end_path(now, gateway, Some(Failure::Replaced));
        }
    }

    /// Checks a path against the registry. Call this when a gateway has changed.
    pub fn review(&mut self, now: Now, gateway: GatewayEui, registry: &dyn Registry) {
        if registry.revision(gateway).is_none() {
            self.disconnect(now.instant, gateway, None);
            self.gateways.remove(&gateway);
            return;
        }
        match self.review_station(now, gateway, registry) {
            Ok(()) => {}
            Err(failure @ Failure::Plan(_)) => self.end_path(now.instant, gateway, Some(failure)),
            Err(failure) => self.disconnect(now.instant, gateway, Some(failure)),
        }
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.timers.first().map(|(at, _)| (*at, "gateway connection"))
    }

    /// Handles every deadline that has passed.
    pub fn handle_timeout(&mut self, now: Now, registry: &dyn Registry) {
        while let Some((_, timer)) =
            self.timers.first().copied().filter(|(at, _)| *at <= now.instant)
        {
            self.timers.pop_first();
            match timer {
                Timer::Confirm(gateway, stream) | Timer::Ping(gateway, stream)
                    if self.stream_of(gateway) != Some(stream) => {}
                Timer::Confirm(gateway, _) => {
                    self.timers.insert((now.instant + CONFIRM_EVERY, timer));
                    self.review(now, gateway, registry);
                    self.confirm(now.instant, gateway);
                }
                Timer::Ping(gateway, stream) => self.ping(now.instant, gateway, stream),
                Timer::Stream(stream) => self.expire(now.instant, stream),
                Timer::Flight(gateway, id) => self.give_up(gateway, id),
            }
        }
    }

    fn confirm(&mut self, now: Instant, gateway: GatewayEui) {
        let entry = self.gateways.get_mut(&gateway).filter(|entry| entry.path.is_some());
        if let Some(entry) = entry {
            let before = entry.known.path_at.replace(now);
            self.outputs.push_back(Output::PathConfirmed { gateway, before });
        }
    }
}
