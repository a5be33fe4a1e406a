//! What the I/O layer needs of a node to drive [`integration::delivery`] outside its loop.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use mac::BufferPosition;
use reports::Metric;
use reports::metrics::{catalog, number};
use secrets::Vault;
use store::held_events::HeldEvent;
use store::integrations::Integration;
use store::{Id, NodeId, SiteName, State};

use crate::context::Context;
use crate::frames::{local_records, provisional};

/// A node that leads or delivers, at one moment.
#[derive(Clone, Debug)]
pub struct DeliveryView {
    /// Its raft id.
    pub node: NodeId,
    /// The replicated state.
    pub state: State,
    /// Opens the targets.
    pub vault: Vault,
    /// Whether it leads.
    pub leads: bool,
    /// The nodes that can deliver; empty while this node has no quorum.
    pub servers: BTreeSet<NodeId>,
    /// Its site, while it has no quorum. It then owns no integration.
    pub cut_off_site: Option<SiteName>,
}

impl DeliveryView {
    /// Returns whether this node delivers an integration.
    pub fn owns(&self, one: &Integration) -> bool {
        self.cut_off_site.is_none() && one.progress.owner == Some(self.node)
    }

    /// Returns whether this node sends early copies of events to an integration.
    pub fn delivers_locally(&self, one: &Integration) -> bool {
        one.site.is_some() && one.site == self.cut_off_site && !one.is_paused
    }
}

/// How local delivery to one integration goes. Without a quorum the log cannot record it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalProgress {
    /// The node that delivers.
    pub node: NodeId,
    /// Why events fail; empty if none does.
    pub error: String,
    /// The time of the first event that the target has not taken.
    pub waiting_since: Option<WallTime>,
}

/// The integrations that a node delivers locally, by id.
pub type LocalDeliveries = BTreeMap<Id, LocalProgress>;

/// One read of the buffered uplinks.
#[derive(Debug, Default)]
pub struct BufferedEvents {
    /// The uplinks that were read, of any application.
    pub visited: Vec<BufferPosition>,
    /// The events that this node delivers.
    pub events: Vec<HeldEvent>,
    /// Number of uplinks whose event has no final id yet.
    pub skipped: usize,
}

pub(crate) fn buffered_events(
    cx: &Context,
    application: Id,
    after: Option<BufferPosition>,
    limit: usize,
) -> BufferedEvents {
    let mut page = BufferedEvents::default();
    for (position, primary, accept) in cx.mac.buffered_after(after).take(limit) {
        page.visited.push(position);
        let peer_delivers = primary != cx.node
            && cx.peers.serves(primary)
            && cx.state.member_site(primary) == cx.rules.site;
        let device = cx.state.device(accept.dev_eui);
        let is_own = device.is_some_and(|device| device.application_id == application);
        // A retransmission has the id of the committed event, but another time.
        if peer_delivers || !is_own || local_records::is_last_committed(cx, &accept) {
            continue;
        }
        // The id follows from the session epoch. If a device may restart its counter, only the log
        // knows the epoch: it depends on what the other side has heard.
        if device.is_some_and(|device| device.skip_f_cnt_check) {
            page.skipped += 1;
        } else if let Some(record) = provisional::record_of(cx, &accept) {
            let (decoded, awaits_codec) = (accept.decoded, accept.awaits_codec);
            page.events.push(HeldEvent { record, decoded, awaits_codec });
        }
    }
    page
}

fn cut_off_view(cx: &Context) -> Option<DeliveryView> {
    let site = cx.rules.site.filter(|_| cx.peers.is_serving() && !cx.has_left)?;
    cx.state.integrations().any(|one| one.site == Some(site)).then(|| DeliveryView {
        node: cx.node,
        state: cx.state.clone(),
        vault: cx.vault.clone(),
        leads: false,
        servers: BTreeSet::new(),
        cut_off_site: Some(site),
    })
}

pub(crate) fn delivery_view(cx: &Context) -> Option<DeliveryView> {
    if cx.halted || !cx.state.may_serve() {
        return None;
    }
    let Some(leader) = cx.leader else { return cut_off_view(cx) };
    let leads = leader == cx.node;
    let owns = |integration: &Integration| integration.progress.owner == Some(cx.node);
    if !cx.state.integrations().any(|integration| leads || owns(integration)) {
        return None;
    }
    let serves = |node: &NodeId| match *node == cx.node {
        true => cx.peers.is_serving(),
        false => cx.peers.serves(*node),
    };
    let members = cx.state.live_members().map(|(node, _)| node);
    let mut servers: BTreeSet<_> = members.filter(serves).collect();
    if servers.is_empty() {
        servers.insert(leader);
    }
    Some(DeliveryView {
        node: cx.node,
        state: cx.state.clone(),
        vault: cx.vault.clone(),
        leads,
        servers,
        cut_off_site: None,
    })
}

/// Returns the lag of each integration.
pub(crate) fn lag_metric(cx: &Context, now: WallTime) -> Metric {
    let lag = |since: Option<WallTime>| since.map_or(0, |at| now.since(at).as_secs());
    let each = cx.state.integrations().map(|one| {
        let local = cx.local_deliveries.get(&one.id);
        let since = local.map_or(one.progress.waiting_since, |local| local.waiting_since);
        ([one.id.to_string()], number(lag(since)))
    });
    catalog::INTEGRATION_LAG.export(each)
}

/// Returns how many events each integration lists as set aside.
pub(crate) fn set_aside_metric(state: &State) -> Metric {
    let each = state.integrations().map(|one| {
        let count = one.set_aside.as_ref().map_or(0, |list| list.events.len());
        ([one.id.to_string()], number(count as u64))
    });
    catalog::INTEGRATION_SET_ASIDE.export(each)
}
