//! Remembers the devices whose frames were refused, for longer than the records of those frames.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use clock::{Duration, WallTime};
use lorawan::{DevAddr, DevEui, Frame, GatewayEui, JoinEui};
use mac::{FrameOutcome, UplinkError};
use reports::question::{HEARD_MAX, TenantScope};
use reports::{FrameKind, FrameResult, HeardDevice, UnknownDevices};
use store::{Id, State};

use super::record::Record;

/// Maximum number of devices in each list. A new one evicts the one that was heard longest ago.
const DEVICES_MAX: usize = 512;
/// A device that has not been heard for this long is not shown any more.
const SHOWN_FOR: Duration = Duration::from_hours(24);

/// A device as its frames name it, and the tenant that may see them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    dev_eui: Option<DevEui>,
    dev_addr: Option<DevAddr>,
    tenant: Option<Id>,
}

#[derive(Debug)]
struct Refusals {
    first_at: WallTime,
    last_at: WallTime,
    frames: u64,
    error: UplinkError,
    join_eui: Option<JoinEui>,
    gateway: Option<GatewayEui>,
    rssi_dbm: Option<i16>,
}

type Devices = BTreeMap<Key, Refusals>;

/// Each list has its own bound, so that other networks' uplinks evict no join-request.
#[derive(Debug, Default)]
pub(crate) struct HeardDevices {
    join_requests: Devices,
    refused_joins: Devices,
    addresses: Devices,
}

impl HeardDevices {
    /// Notes the frame, if it belongs on a list. Returns whether another device was evicted.
    pub(super) fn note(&mut self, record: &Record) -> bool {
        let Record { trace, tenant, dev_addr, .. } = record;
        let FrameOutcome::Refused(error) = &trace.outcome else { return false };
        let list = match (record.kind, record.result) {
            (FrameKind::Join, FrameResult::Unknown) => &mut self.join_requests,
            (FrameKind::Join, FrameResult::Refused) => &mut self.refused_joins,
            (FrameKind::Uplink, FrameResult::Unknown) => &mut self.addresses,
            _ => return false,
        };
        let key = Key { dev_eui: trace.dev_eui, dev_addr: *dev_addr, tenant: *tenant };
        let before = list.remove(&key);
        let is_full = list.len() >= DEVICES_MAX;
        if is_full && let Some((&oldest, _)) = list.iter().min_by_key(|(_, one)| one.last_at) {
            list.remove(&oldest);
        }
        let join_eui = match Frame::parse(&trace.phy_payload) {
            Ok(Frame::JoinRequest(request)) => Some(request.fields.join_eui),
            Ok(_) | Err(_) => None,
        };
        let refusals = Refusals {
            first_at: before.as_ref().map_or(trace.received_at, |one| one.first_at),
            last_at: trace.received_at,
            frames: before.map_or(1, |one| one.frames + 1),
            error: error.clone(),
            join_eui,
            gateway: record.gateway(),
            rssi_dbm: trace.receptions.first().and_then(|best| best.rssi_dbm),
        };
        list.insert(key, refusals);
        is_full
    }

    /// Forgets the refusals of a device that has joined, through any node.
    pub(crate) fn handle_joined(&mut self, dev_eui: DevEui) {
        self.refused_joins.retain(|key, _| key.dev_eui != Some(dev_eui));
    }

    /// Returns the devices that the caller may see, without those that have been registered or
    /// deleted since.
    pub(super) fn list(&self, now: WallTime, state: &State, scope: &TenantScope) -> UnknownDevices {
        let list = |devices: &Devices, is_open: &dyn Fn(&Key, &Refusals) -> bool| -> Vec<_> {
            let recent = devices.iter().filter(|(_, one)| now.since(one.last_at) < SHOWN_FOR);
            let visible =
                recent.filter(|(key, one)| is_seen(state, scope, key) && is_open(key, one));
            let mut visible: Vec<_> = visible.collect();
            visible.sort_by_key(|(_, one)| Reverse(one.last_at));
            visible
                .into_iter()
                .take(HEARD_MAX)
                .map(|(key, one)| describe(state, key, one))
                .collect()
        };
        let is_registered = |key: &Key| key.dev_eui.is_some_and(|id| state.device(id).is_some());
        let has_session = |address| state.sessions_by_addr(address).next().is_some();
        UnknownDevices {
            join_requests: list(&self.join_requests, &|key, _| !is_registered(key)),
            refused_joins: list(&self.refused_joins, &|key, one| {
                is_registered(key) != matches!(one.error, UplinkError::DevEuiReversed { .. })
            }),
            addresses: list(&self.addresses, &|key, _| !key.dev_addr.is_some_and(has_session)),
            unreachable: Vec::new(),
        }
    }
}

/// A DevEUI with its bytes reversed also tells of the registered device.
fn is_seen(state: &State, scope: &TenantScope, key: &Key) -> bool {
    let device =
        key.dev_eui.and_then(|id| state.device(id).or_else(|| state.device(id.reversed())));
    scope.covers_in(key.tenant, device.map(|one| one.application_id))
}

fn describe(state: &State, key: &Key, one: &Refusals) -> HeardDevice {
    HeardDevice {
        dev_eui: key.dev_eui,
        join_eui: one.join_eui.map(|id| id.to_string()),
        dev_addr: key.dev_addr,
        device_name: super::describe::device_name(state, key.dev_eui, key.tenant),
        gateway_id: one.gateway,
        rssi: one.rssi_dbm.map(i32::from),
        reason: one.error.reason().to_owned(),
        verdict: one.error.to_string(),
        remedy: one.error.remedy(),
        frames: one.frames,
        first_seen_at: one.first_at,
        last_seen_at: one.last_at,
    }
}
