//! The partners of passive roaming, which frames are theirs, and what each has used.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::{Duration, WallTime};
use lorawan::{DevAddr, DevEui, GatewayEui, JoinEui, NetId};
use mac::{DevAddrPrefix, NodeId, Sealed};
use minicbor::{Decode, Encode};

use crate::apply::{ApplyResult, check_put};
use crate::join_servers::{JoinEuiPrefix, PREFIXES_MAX};
use crate::{Put, Refusal, Reply, State};

/// Maximum number of partners.
pub const PARTNERS_MAX: usize = 64;
/// The usage of so many months is kept.
pub const MONTHS_KEPT: usize = 24;
/// A failure that no later call has confirmed is forgotten after this time.
const FAILURE_KEPT: Duration = Duration::from_secs(3_600);
/// Or so long, if the calls of another node succeed. The node that has failed may be gone.
const FAILURE_OUTDATED_AFTER: Duration = Duration::from_secs(90);

/// What this network is to a partner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Role {
    /// Both of the others.
    #[n(0)]
    Both,
    /// It serves its own devices through the partner's gateways: it is the sNS.
    #[n(1)]
    Serving,
    /// It forwards the frames of the partner's devices: it is the fNS.
    #[n(2)]
    Forwarding,
}

/// Frames, and their time on air.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Traffic {
    /// Their number.
    #[n(0)]
    pub frames: u64,
    /// Their time on air, in microseconds.
    #[n(1)]
    pub airtime_us: u64,
}

/// Whose frame goes in which direction. It is the index of a [`Usage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// From a device of this network.
    ServedUplink,
    /// To one.
    ServedDownlink,
    /// From a device of the partner.
    ForwardedUplink,
    /// To one.
    ForwardedDownlink,
}

/// The traffic of each [`Way`].
pub type Usage = [Traffic; 4];

impl Traffic {
    /// Adds other traffic to it.
    pub const fn add(&mut self, other: Self) {
        self.frames = self.frames.saturating_add(other.frames);
        self.airtime_us = self.airtime_us.saturating_add(other.airtime_us);
    }
}

/// Why the last call of a node has not reached a partner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Failure {
    /// When that was.
    #[n(0)]
    pub at: WallTime,
    /// A sentence that begins with "the partner".
    #[n(1)]
    pub text: String,
}

/// A roaming partner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Partner {
    /// Identifies it.
    #[n(0)]
    pub net_id: NetId,
    /// Display name.
    #[n(1)]
    pub name: String,
    /// What this network is to it.
    #[n(2)]
    pub role: Role,
    /// The addresses of its devices. Empty for those of its NetID.
    #[n(3)]
    pub dev_addr_prefixes: Vec<DevAddrPrefix>,
    /// The JoinEUIs whose join-requests it gets without a join server being asked.
    #[n(4)]
    pub join_eui_prefixes: Vec<JoinEuiPrefix>,
    /// How it is reached, and its token.
    #[n(5)]
    pub settings: Sealed,
    /// When an operator last changed it.
    #[n(6)]
    pub updated_at: WallTime,
    /// By month, like `2027-01`. A change of the partner keeps it.
    #[n(7)]
    pub usage: BTreeMap<String, Usage>,
    /// Of the nodes whose last call has failed. A change of the partner clears them.
    #[n(8)]
    pub failures: BTreeMap<NodeId, Failure>,
}

impl Partner {
    /// Returns whether the devices of this network may use its gateways.
    pub fn is_served_through(&self) -> bool {
        self.role != Role::Forwarding
    }

    /// Returns whether its devices may use the gateways of this network.
    pub fn is_forwarded_to(&self) -> bool {
        self.role != Role::Serving
    }

    /// Returns the latest failure that still counts.
    pub fn failure(&self, now: WallTime) -> Option<&Failure> {
        let recent = self.failures.values().filter(|one| now.since(one.at) < FAILURE_KEPT);
        recent.max_by_key(|one| one.at)
    }

    fn has_address(&self, dev_addr: DevAddr) -> bool {
        match &self.dev_addr_prefixes[..] {
            [] => DevAddrPrefix::of(self.net_id).contains(dev_addr),
            prefixes => prefixes.iter().any(|prefix| prefix.contains(dev_addr)),
        }
    }
}

/// What a node has seen of a partner since its last report.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Report {
    /// The partner.
    #[n(0)]
    pub partner: NetId,
    /// The node.
    #[n(1)]
    pub node: NodeId,
    /// The month by the node's clock, like `2027-01`.
    #[n(2)]
    pub month: String,
    /// What is added to that month.
    #[n(3)]
    pub usage: Usage,
    /// `None` unless the node's last call has failed.
    #[n(4)]
    pub failure: Option<Failure>,
}

/// A change to the partners.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum RoamingCommand {
    /// Create or change a partner.
    #[n(0)]
    Put(#[n(0)] Put<Partner>),
    /// Delete a partner, with its usage.
    #[n(1)]
    Delete(#[n(0)] NetId),
    /// Add to a partner's usage.
    #[n(2)]
    Report(#[n(0)] Report),
}

impl From<RoamingCommand> for crate::Command {
    fn from(command: RoamingCommand) -> Self {
        Self::Roaming(Box::new(command))
    }
}

impl State {
    /// Returns the roaming partners, in the order of their NetIDs.
    pub fn partners(&self) -> impl Iterator<Item = &Partner> {
        self.partners.values().map(AsRef::as_ref)
    }

    /// Returns whether there is any roaming partner.
    pub fn has_partners(&self) -> bool {
        !self.partners.is_empty()
    }

    /// Finds a roaming partner.
    pub fn partner(&self, net_id: NetId) -> Option<&Partner> {
        self.partners.get(&net_id).map(AsRef::as_ref)
    }

    /// Returns the partners that get the uplinks with this address. NetIDs can share a prefix.
    pub fn partners_with_address(&self, dev_addr: DevAddr) -> impl Iterator<Item = &Partner> {
        self.partners().filter(move |one| one.is_forwarded_to() && one.has_address(dev_addr))
    }

    /// Returns the partners that get the join-requests with this JoinEUI.
    pub fn partners_with_join_eui(&self, join_eui: JoinEui) -> impl Iterator<Item = &Partner> {
        self.partners().filter(move |one| {
            one.is_forwarded_to() && one.join_eui_prefixes.iter().any(|it| it.contains(join_eui))
        })
    }

    /// Returns whether an EUI stands for a gateway of a partner. See [`mac::partner_gateway`].
    pub fn is_partner_gateway(&self, gateway: GatewayEui) -> bool {
        mac::partner_of_gateway(gateway).is_some_and(|net_id| self.partner(net_id).is_some())
            && self.gateway(gateway).is_none()
    }

    /// Returns whether a device's profile allows roaming.
    pub fn may_roam(&self, dev_eui: DevEui) -> bool {
        let device = self.device(dev_eui);
        let profile = device.and_then(|one| self.device_profile(one.device_profile_id));
        profile.and_then(|one| one.unused.as_ref()).is_some_and(|one| one.allow_roaming)
    }

    pub(crate) fn apply_roaming(&mut self, command: &RoamingCommand) -> ApplyResult {
        let gone = |net_id| Refusal::NotFound(format!("roaming partner {net_id}"));
        match command {
            RoamingCommand::Put(put) => self.put_partner(put)?,
            RoamingCommand::Delete(net_id) => {
                self.partners.remove(net_id).ok_or_else(|| gone(net_id))?;
            }
            RoamingCommand::Report(report) => {
                let now = self.time();
                let partner = self.partners.get_mut(&report.partner);
                add_report(
                    Arc::make_mut(partner.ok_or_else(|| gone(&report.partner))?),
                    report,
                    now,
                );
            }
        }
        Ok(Reply::Done)
    }

    pub(crate) fn put_partner(
        &mut self,
        Put { must_exist, value }: &Put<Partner>,
    ) -> Result<(), Refusal> {
        let old = self.partner(value.net_id);
        check_put(*must_exist, old.is_some(), || format!("roaming partner {}", value.net_id))?;
        if old.is_none() && self.partners.len() >= PARTNERS_MAX {
            return Err(Refusal::LimitReached(format!("at most {PARTNERS_MAX} roaming partners")));
        }
        if value.dev_addr_prefixes.len().max(value.join_eui_prefixes.len()) > PREFIXES_MAX {
            let text = format!("a partner has at most {PREFIXES_MAX} prefixes of each kind");
            return Err(Refusal::Invalid(text));
        }
        let stored = Partner {
            updated_at: self.next_updated_at(old.map(|old| old.updated_at)),
            usage: old.map(|old| old.usage.clone()).unwrap_or_default(),
            failures: BTreeMap::new(),
            ..value.clone()
        };
        self.partners.insert(value.net_id, Arc::new(stored));
        Ok(())
    }
}

fn add_report(partner: &mut Partner, report: &Report, now: WallTime) {
    if report.usage != Usage::default() {
        let month = partner.usage.entry(report.month.clone()).or_default();
        month.iter_mut().zip(report.usage).for_each(|(sum, more)| sum.add(more));
        if partner.usage.len() > MONTHS_KEPT {
            partner.usage.pop_first();
        }
    }
    partner.failures.remove(&report.node);
    if report.failure.is_none() && report.usage[Way::ForwardedUplink as usize].frames > 0 {
        partner.failures.retain(|_, other| now.since(other.at) < FAILURE_OUTDATED_AFTER);
    }
    if let Some(failure) = &report.failure {
        partner.failures.retain(|_, other| failure.at.since(other.at) < FAILURE_KEPT);
        partner.failures.insert(report.node, failure.clone());
    }
}
