//! Chooses few gateways that together reach all members of a group: the greedy set cover.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use lorawan::{DevEui, GatewayEui};
use mac::multicast::MulticastChannel;

use super::model::MulticastGroup;
use crate::model::Device;
use crate::{Id, State};

/// Why no gateway is chosen for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreached {
    /// The server knows no gateway for it.
    #[error("no gateway that may send to it has heard its last uplink")]
    NotHeard,
    /// In a group of class B.
    #[error("no gateway with true GPS time has heard its last uplink")]
    NoGpsTime,
    /// Its profile has changed since it was added.
    #[error("it is in another region than the group")]
    OtherRegion,
    /// Only relay gateways have heard its last uplink.
    #[error("it is behind the Gateway Mesh or a relay, which pass no multicast")]
    BehindMesh,
}

/// Which gateways reach which members.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// One gateway of each set must send. The value is the number of members with that set.
    sets: BTreeMap<Vec<GatewayEui>, u32>,
    /// The members that no gateway is known to reach.
    pub unreached: Vec<(DevEui, Unreached)>,
    /// The members' gateways that have GPS time, and so may send beacons.
    pub with_gps_time: BTreeSet<GatewayEui>,
}

/// Gateways in the order of their turns, each with the number of members that it adds.
pub type Cover = Vec<(GatewayEui, u32)>;

impl Coverage {
    /// The gateways that reach members whom none of `sent_by` reaches, the most useful first.
    pub fn candidates(&self, sent_by: &BTreeSet<GatewayEui>) -> Cover {
        let mut gains: BTreeMap<GatewayEui, (bool, u32)> = BTreeMap::new();
        let open = self.sets.iter().filter(|(set, _)| !set.iter().any(|one| sent_by.contains(one)));
        for (set, members) in open {
            for gateway in set {
                let (is_needed, gain) = gains.entry(*gateway).or_default();
                (*is_needed, *gain) = (*is_needed || set.len() == 1, *gain + members);
            }
        }
        let mut all: Vec<_> = gains.into_iter().collect();
        all.sort_by_key(|(_, gain)| Reverse(*gain));
        all.into_iter().map(|(gateway, (_, gain))| (gateway, gain)).collect()
    }

    /// The gateways that send while all are connected and have air time.
    pub fn cover(&self) -> Cover {
        let (mut cover, mut rest) = (Vec::new(), self.clone());
        while let Some(next) = rest.candidates(&BTreeSet::new()).first().copied() {
            rest.sets.retain(|set, _| !set.contains(&next.0));
            cover.push(next);
        }
        cover
    }
}

impl State {
    /// The coverage of a group.
    pub fn multicast_coverage(&self, group: &MulticastGroup) -> Coverage {
        self.coverage_of(
            group.application_id,
            &group.channel,
            &group.gateways,
            self.multicast_members(group.id),
        )
    }

    /// The coverage of a group with these values. If it has `gateways`, each of them sends.
    pub fn coverage_of(
        &self,
        application: Id,
        channel: &MulticastChannel,
        gateways: &BTreeSet<GatewayEui>,
        members: impl Iterator<Item = DevEui>,
    ) -> Coverage {
        let mut coverage = Coverage::default();
        let named = gateways.iter().filter(|one| self.may_multicast(**one, application, channel));
        coverage.sets.extend(named.map(|one| (vec![*one], 0)));
        for device in members.filter_map(|one| self.device(one)).filter(|one| !one.is_disabled) {
            let timed = device.heard_by.iter().flatten().filter(|one| one.has_gps_time);
            coverage.with_gps_time.extend(timed.map(|one| one.gateway));
            match self.gateways_for(device, channel) {
                Ok(set) if gateways.is_empty() => *coverage.sets.entry(set).or_default() += 1,
                Ok(set) => {
                    if let Some(named) = set.into_iter().find(|one| gateways.contains(one)) {
                        *coverage.sets.entry(vec![named]).or_default() += 1;
                    }
                }
                Err(Unreached::NotHeard) if !gateways.is_empty() => {}
                Err(why) => coverage.unreached.push((device.dev_eui, why)),
            }
        }
        coverage
    }

    fn gateways_for(
        &self,
        device: &Device,
        channel: &MulticastChannel,
    ) -> Result<Vec<GatewayEui>, Unreached> {
        let profile = self.device_profile(device.device_profile_id);
        if profile.is_none_or(|profile| profile.mac.region != channel.region) {
            return Err(Unreached::OtherRegion);
        }
        let heard = device.heard_by.iter().flatten();
        if heard.clone().any(|one| one.through_mesh) {
            return Err(Unreached::BehindMesh);
        }
        let mut heard = heard
            .filter(|one| self.may_multicast(one.gateway, device.application_id, channel))
            .peekable();
        heard.peek().ok_or(Unreached::NotHeard)?;
        let timed = heard.filter(|one| one.has_gps_time || channel.ping_slot_periodicity.is_none());
        let mut set: Vec<_> = timed.map(|one| one.gateway).collect();
        set.sort_unstable();
        if set.is_empty() { Err(Unreached::NoGpsTime) } else { Ok(set) }
    }

    pub(super) fn may_multicast(
        &self,
        gateway: GatewayEui,
        application: Id,
        channel: &MulticastChannel,
    ) -> bool {
        self.gateway(gateway).is_some_and(|gateway| {
            let is_private =
                self.tenant(gateway.tenant_id).is_some_and(|one| one.private_gateways_down);
            gateway.channel_plan.as_ref().is_none_or(|plan| plan.region == channel.region)
                && (!is_private || self.tenant_of(application) == Some(gateway.tenant_id))
        })
    }
}
