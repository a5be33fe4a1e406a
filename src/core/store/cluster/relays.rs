//! Which end devices a relay serves. The relay learns it from its next downlinks.
//!
//! A relay gets a key of each of its devices, so both must be in one application. An entry lapses
//! when that no longer holds or the device is deleted, which spares a search at each such change.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::DevEui;
use mac::{ListedDevice, RELAY_DEVICES_MAX, TrustedSession, UnknownEndDevice};
use minicbor::{Decode, Encode};

use crate::apply::ApplyResult;
use crate::model::Device;
use crate::{Refusal, Reply, State};

/// An end device of a relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RelayDevice {
    /// The end device.
    #[n(0)]
    pub dev_eui: DevEui,
    /// When it was added to the relay.
    #[n(1)]
    pub added_at: WallTime,
}

/// The end devices of a relay, by their index in its lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct RelayDevices(#[n(0)] BTreeMap<u8, RelayDevice>);

impl State {
    /// Returns whether the profile of a device makes it a relay.
    pub fn is_relay(&self, device: &Device) -> bool {
        self.device_profile(device.device_profile_id).is_some_and(|one| one.mac.is_relay())
    }

    /// Returns the end devices of a relay, each with its index and the time at which it was added.
    pub fn devices_of_relay<'a>(
        &'a self,
        relay: &'a Device,
    ) -> impl Iterator<Item = (u8, WallTime, &'a Device)> {
        let entries = relay.relay_devices.iter().flat_map(|all| &all.0);
        entries.filter_map(|(index, RelayDevice { dev_eui, added_at })| {
            let device = self.device(*dev_eui)?;
            let holds =
                device.application_id == relay.application_id && device.created_at <= *added_at;
            holds.then_some((*index, *added_at, device))
        })
    }

    /// Returns what the lists of a relay are to say about a device.
    pub fn listed_device(&self, device: &Device) -> ListedDevice {
        let profile = self.device_profile(device.device_profile_id).map(|one| &one.mac);
        let newest = device.sessions.unused();
        let others =
            device.sessions.iter().filter(|one| Some(one.epoch) != newest.map(|it| it.epoch));
        let sessions = newest.into_iter().chain(others).filter(|_| !device.is_disabled);
        ListedDevice {
            dev_eui: device.dev_eui,
            join_eui: device.join_eui.or(device.last_join_eui),
            sessions: sessions
                .map(|it| TrustedSession { epoch: it.epoch, dev_addr: it.dev_addr })
                .collect(),
            reported: None,
            limit: profile
                .and_then(|mac| mac.relay())
                .map(|it| it.uplink_limit)
                .unwrap_or_default(),
            supports_otaa: profile.is_some_and(|mac| mac.supports_otaa),
        }
    }

    /// Returns the addresses that a relay has reported, the latest first, each with the device of
    /// its application that has it. A device that has been added since is left out.
    pub fn unknown_to_relay<'a>(
        &'a self,
        relay: &'a Device,
    ) -> impl Iterator<Item = (&'a UnknownEndDevice, Option<&'a Device>)> {
        let state = relay.sessions.current().and_then(|session| session.relay());
        let reports = state.filter(|_| self.is_relay(relay)).into_iter().flat_map(|it| &it.unknown);
        let with_device = reports.rev().map(|report| {
            let holders = self.sessions_by_addr(report.dev_addr).map(|(device, ..)| device);
            let mut own = holders.filter(|device| device.application_id == relay.application_id);
            // Of several devices at one address, none is named.
            let first = own.next();
            (report, first.filter(|first| own.all(|other| other.dev_eui == first.dev_eui)))
        });
        with_device.filter(|(_, device)| {
            let mut listed = self.devices_of_relay(relay);
            device.is_none_or(|device| listed.all(|(.., one)| one.dev_eui != device.dev_eui))
        })
    }

    fn change_relay_devices(
        &mut self,
        relay: DevEui,
        change: impl FnOnce(&mut BTreeMap<u8, RelayDevice>) -> Result<(), Refusal>,
    ) -> ApplyResult {
        let valid = self.devices_of_relay(self.need_device(relay)?);
        let entry = |(index, added_at, one): (u8, _, &Device)| {
            (index, RelayDevice { dev_eui: one.dev_eui, added_at })
        };
        let mut all: BTreeMap<_, _> = valid.map(entry).collect();
        change(&mut all)?;
        let all = (!all.is_empty()).then(|| Box::new(RelayDevices(all)));
        self.change_device(relay, |device| device.relay_devices = all);
        Ok(Reply::Done)
    }

    pub(crate) fn add_relay_device(&mut self, relay: DevEui, dev_eui: DevEui) -> ApplyResult {
        let (carrier, device) = (self.need_device(relay)?, self.need_device(dev_eui)?);
        let mac = |one: &Device| self.device_profile(one.device_profile_id).map(|it| &it.mac);
        let is_end_device =
            mac(device).and_then(|mac| mac.relay()).is_some_and(|it| it.is_end_device);
        let obstacles = [
            (!self.is_relay(carrier), "the relay's profile does not have isRelay"),
            (self.is_relay(device), "a relay does not forward the frames of a relay"),
            (!is_end_device, "the device's profile does not have isRelayEd"),
            (
                carrier.application_id != device.application_id,
                "relay and device must be in one application",
            ),
            (
                mac(carrier).map(|it| &it.region) != mac(device).map(|it| &it.region),
                "relay and device must be in one region",
            ),
        ];
        if let Some((_, why)) = obstacles.into_iter().find(|(holds, _)| *holds) {
            return Err(Refusal::Invalid(why.into()));
        }
        let added_at = self.time().max(device.created_at);
        self.change_relay_devices(relay, |all| {
            if all.values().any(|one| one.dev_eui == dev_eui) {
                return Err(Refusal::AlreadyExists(format!("device {dev_eui}, at this relay")));
            }
            let full = || {
                Refusal::LimitReached(format!("a relay has at most {RELAY_DEVICES_MAX} devices"))
            };
            let index = (1..=RELAY_DEVICES_MAX).find(|index| !all.contains_key(index));
            all.insert(index.ok_or_else(full)?, RelayDevice { dev_eui, added_at });
            Ok(())
        })
    }

    pub(crate) fn remove_relay_device(&mut self, relay: DevEui, dev_eui: DevEui) -> ApplyResult {
        self.change_relay_devices(relay, |all| {
            let removed = all.extract_if(.., |_, one| one.dev_eui == dev_eui).next();
            removed
                .map(drop)
                .ok_or_else(|| Refusal::NotFound(format!("device {dev_eui}, at this relay")))
        })
    }
}
