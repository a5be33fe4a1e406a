//! Tells the history whose a device or gateway is, and what an event means to it.
//!
//! Each registration draws a serial number. It is part of the keys of the history, so whoever
//! registers a deleted EUI again sees nothing of its past. Registrations from before
//! 0.3.0 have the number 0.

use std::sync::Arc;

use history::{Channel, Entry, Frame, FrameKind, FrameResult, Logged, Owner, Place, Record};
use history::{Reception, Registry, tables};
use imbl::OrdMap;
use lorawan::{DevAddr, DevEui, GatewayEui};
use minicbor::{Decode, Encode};

use crate::legacy::OldRule;
use crate::model::{Application, Gateway};
use crate::{Event, EventRecord, Feature, Id, State, UpEvent};

/// What has a serial number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum Registered {
    #[n(0)]
    Device(#[n(0)] DevEui),
    #[n(1)]
    Gateway(#[n(0)] GatewayEui),
}

/// The part of the state that the history needs.
///
/// Frames do not change it. It can therefore be kept for long, while an old clone of the whole
/// state would hold a second copy of every device.
#[derive(Clone, Debug, Default)]
pub struct HistoryRegistry {
    /// `None` under [`OldRule::NoHistory`].
    last_serial: Option<u32>,
    serials: OrdMap<Registered, u32>,
    application_of: OrdMap<DevEui, Id>,
    applications: OrdMap<Id, Arc<Application>>,
    gateways: OrdMap<GatewayEui, Arc<Gateway>>,
    /// See [`history::RollUps::keeps_latest`].
    pub keeps_latest: bool,
}

impl State {
    /// Returns the registry of this state. Its maps are shared, not copied.
    pub fn history_registry(&self) -> HistoryRegistry {
        HistoryRegistry {
            last_serial: self.last_serial(),
            serials: self.serials.clone(),
            application_of: self.index.application_of.clone(),
            applications: self.applications.clone(),
            gateways: self.gateways.clone(),
            keeps_latest: self.supports(Feature::Sums),
        }
    }

    /// Returns whose rows the history of a device are; `None` if it is not registered.
    pub fn device_owner(&self, dev_eui: DevEui) -> Option<Owner> {
        self.device_serial(dev_eui).map(|serial| Owner::Device(dev_eui, serial))
    }

    /// Returns whose rows the history of a gateway are; `None` if it is not registered.
    pub fn gateway_owner(&self, gateway: GatewayEui) -> Option<Owner> {
        self.gateway_serial(gateway).map(|serial| Owner::Gateway(gateway, serial))
    }

    pub(crate) fn device_serial(&self, dev_eui: DevEui) -> Option<u32> {
        let serial = self.serials.get(&Registered::Device(dev_eui)).copied();
        serial.or_else(|| self.devices.contains_key(&dev_eui).then_some(0))
    }

    pub(crate) fn gateway_serial(&self, gateway: GatewayEui) -> Option<u32> {
        let serial = self.serials.get(&Registered::Gateway(gateway)).copied();
        serial.or_else(|| self.gateways.contains_key(&gateway).then_some(0))
    }

    /// Returns the highest serial number that was given out; `None` under [`OldRule::NoHistory`].
    pub(crate) fn last_serial(&self) -> Option<u32> {
        (!self.is_under(OldRule::NoHistory)).then(|| self.core.last_serial.unwrap_or(0))
    }
}

impl Registry for State {
    fn is_gone(&self, owner: Owner) -> bool {
        self.history_registry().is_gone(owner)
    }

    fn place(&self, owner: Owner) -> Option<Place> {
        self.history_registry().place(owner)
    }
}

impl Registry for HistoryRegistry {
    fn is_gone(&self, owner: Owner) -> bool {
        let (Owner::Device(_, serial) | Owner::Gateway(_, serial)) = owner else { return false };
        // A higher number belongs to a registration that this member has not applied yet.
        Some(serial) <= self.last_serial && self.place(owner).is_none()
    }

    fn place(&self, owner: Owner) -> Option<Place> {
        let has = |key, serial| self.serials.get(&key).copied().unwrap_or(0) == serial;
        match owner {
            Owner::Device(eui, serial) if has(Registered::Device(eui), serial) => {
                let application = self.applications.get(self.application_of.get(&eui)?)?;
                Some(Place { tenant: application.tenant_id.0, application: Some(application.id.0) })
            }
            Owner::Gateway(eui, serial) if has(Registered::Gateway(eui), serial) => {
                Some(Place { tenant: self.gateways.get(&eui)?.tenant_id.0, application: None })
            }
            Owner::Tenant(tenant) => Some(Place { tenant, application: None }),
            Owner::Device(..)
            | Owner::Gateway(..)
            | Owner::UnknownGateway(_)
            | Owner::Node(_)
            | Owner::Network => None,
        }
    }
}

impl HistoryRegistry {
    /// Returns whether `state` still has this registry. It compares only pointers, so it can say no
    /// after a change that does not matter to the history.
    pub fn is_of(&self, state: &State) -> bool {
        self.last_serial == state.last_serial()
            && self.keeps_latest == state.supports(Feature::Sums)
            && self.serials.ptr_eq(&state.serials)
            && self.application_of.ptr_eq(&state.index.application_of)
            && self.applications.ptr_eq(&state.applications)
            && self.gateways.ptr_eq(&state.gateways)
    }

    /// Returns an event in the terms of the history; `None` if it says nothing for it. The registry
    /// must not be older than the event.
    pub fn logged(&self, event: &EventRecord) -> Option<Logged> {
        let facts = event.history.as_ref();
        let owner = Owner::Device(event.device.dev_eui, facts.map_or(0, |one| one.serial));
        let tenant = event.device.tenant_id.0;
        // All registrations from before the history share the number 0, also those of two tenants.
        if facts.is_none() && self.place(owner).is_some_and(|place| place.tenant != tenant) {
            return None;
        }
        let logged_at = facts.and_then(|one| one.logged_at).unwrap_or(event.time);
        let mut gateways = Vec::new();
        let entry = match &event.event {
            Event::Up(up) => {
                let serial = |at| facts.map_or(Some(0), |one| *one.gateways.get(at)?);
                gateways.extend(up.receptions.iter().enumerate().map(|(at, one)| {
                    let unknown = Owner::UnknownGateway(one.gateway);
                    serial(at).map_or(unknown, |serial| Owner::Gateway(one.gateway, serial))
                }));
                let summed_in = tables::summed_in(event.time, logged_at);
                Entry::Frame(Box::new(Frame { summed_in, ..uplink(up, facts) }))
            }
            Event::Join { dev_addr, .. } => {
                Entry::Frame(Box::new(accepted(FrameKind::Join, *dev_addr)))
            }
            Event::Status { battery, .. } => Entry::Battery(*battery),
            Event::Log { code, .. } => Entry::Error(*code as u8),
            Event::Ack { .. } | Event::TxAck(_) => return None,
        };
        let [a, b, c, d, ..] = event.id.0;
        let record =
            Record { owner, time: event.time, id: u32::from_be_bytes([a, b, c, d]), entry };
        let late_by = logged_at.since(event.time);
        Some(Logged { sequence: event.sequence, record, tenant, gateways, late_by })
    }
}

const fn accepted(kind: FrameKind, dev_addr: DevAddr) -> Frame {
    Frame {
        kind,
        result: FrameResult::Accepted,
        is_problem: false,
        dev_addr: Some(dev_addr),
        f_cnt: None,
        f_port: None,
        data: bytes::Bytes::new(),
        channel: None,
        dr: None,
        lost: 0,
        receptions: Vec::new(),
        trace: None,
        measurements: Vec::new(),
        summed_in: None,
    }
}

fn uplink(up: &UpEvent, facts: Option<&crate::EventHistory>) -> Frame {
    let reception = |one: &mac::Reception| Reception {
        gateway: one.gateway,
        rssi_dbm: one.known_rssi_dbm(),
        snr_ddb: one.known_snr_ddb(),
        via: None,
        after_ms: 0,
        channel: None,
    };
    let graphed = facts.and_then(|one| one.graphed.as_deref()).unwrap_or_default();
    let numbers = up.object.as_deref().map(|it| codec::numbers(it, graphed)).unwrap_or_default();
    let measurement =
        |(name, value): (String, f64)| history::Measurement { name, bits: value.to_bits() };
    Frame {
        f_cnt: Some(up.f_cnt),
        f_port: up.f_port,
        data: up.data.clone(),
        channel: Some(Channel { frequency_hz: up.frequency_hz, modulation: up.modulation }),
        dr: Some(up.dr),
        lost: facts.map_or(0, |one| one.lost),
        receptions: up.receptions.iter().map(reception).collect(),
        measurements: numbers.into_iter().map(measurement).collect(),
        ..accepted(FrameKind::Uplink, up.dev_addr)
    }
}
