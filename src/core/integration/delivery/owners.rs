//! Decides which node delivers each integration.
//!
//! The leader gives an integration without a serving owner to the node that has the fewest. It
//! evens the numbers out only once after the serving nodes have changed. Otherwise it would take
//! an integration away from the one node that reaches its target, again and again.
//!
//! An integration with a site goes to a node there. For the same reason, it returns there only once
//! after its site, the leader or the serving nodes have changed.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use store::integrations::{DeliveryStep, Integration};
use store::{Id, NodeId, SiteName};

/// An owner keeps its integrations if it serves again within this time.
const GRACE: Duration = Duration::from_secs(1);
/// Time between two rounds of appointments, in which these reach the log.
const APPOINT_EVERY: Duration = Duration::from_millis(500);
/// The serving nodes must have been the same for so long before an integration moves unasked.
const STABLE_FOR: Duration = Duration::from_secs(30);

/// What the leader remembers.
#[derive(Debug, Default)]
pub struct Owners {
    servers: BTreeSet<NodeId>,
    /// When `servers` has changed, unless the numbers were evened out since.
    changed_at: Option<Instant>,
    /// Since when each owner does not serve.
    absent: BTreeMap<NodeId, Instant>,
    appoint_at: Instant,
    /// The integrations whose site had a serving node in the last round.
    sited: BTreeSet<(Id, SiteName)>,
}

impl Owners {
    /// Returns the claims that the leader proposes for the nodes that serve.
    pub fn appoint<'a>(
        &mut self,
        now: Instant,
        (leader, servers): (NodeId, &BTreeSet<NodeId>),
        integrations: impl Iterator<Item = &'a Integration>,
        site_of: impl Fn(NodeId) -> Option<SiteName>,
    ) -> Vec<(Id, DeliveryStep)> {
        if self.servers != *servers {
            (self.servers, self.changed_at) = (servers.clone(), Some(now));
        }
        if now < self.appoint_at {
            return Vec::new();
        }
        let mut owned: BTreeMap<_, _> = servers.iter().map(|node| (*node, Vec::new())).collect();
        let (before, mut homeless) = (core::mem::take(&mut self.absent), Vec::new());
        let evens_out = self.changed_at.take_if(|at| now.since(*at) >= STABLE_FOR).is_some();
        let is_away =
            |one: &Integration, node: NodeId| one.site.is_some() && one.site != site_of(node);
        let sited = core::mem::take(&mut self.sited);
        for one in integrations {
            let site = one.site.filter(|_| servers.iter().any(|node| !is_away(one, *node)));
            let returns = site.is_some_and(|site| evens_out || !sited.contains(&(one.id, site)));
            self.sited.extend(site.map(|site| (one.id, site)));
            match one.progress.owner.map(|node| (node, owned.get_mut(&node))) {
                Some((node, Some(_))) if returns && is_away(one, node) => homeless.push(one),
                Some((_, Some(own))) => own.push(one),
                Some((node, None)) => {
                    let since = before.get(&node).copied().unwrap_or(now);
                    self.absent.insert(node, since);
                    homeless.extend((now.since(since) >= GRACE).then_some(one));
                }
                None => homeless.push(one),
            }
        }
        let mut claims = Vec::new();
        while let Some(one) = homeless.pop().or_else(|| evens_out.then(|| spare(&mut owned))?) {
            let least = owned
                .iter_mut()
                .min_by_key(|(node, own)| (is_away(one, **node), own.len(), **node != leader));
            let Some((node, own)) = least else { break };
            own.insert(0, one);
            claims.push((one.id, DeliveryStep::Claim(*node, one.progress.fence + 1)));
        }
        if !claims.is_empty() {
            self.appoint_at = now + APPOINT_EVERY;
        }
        claims
    }
}

/// Takes an integration without a site from a node that has two more than another.
fn spare<'a>(owned: &mut BTreeMap<NodeId, Vec<&'a Integration>>) -> Option<&'a Integration> {
    let fewest = owned.values().map(Vec::len).min()?;
    let full = owned.values_mut().filter(|own| own.len() > fewest + 1);
    let movable = full.filter_map(|own| Some((own.iter().rposition(|it| it.site.is_none())?, own)));
    let (last, own) = movable.max_by_key(|(_, own)| own.len())?;
    Some(own.remove(last))
}

/// Returns the node to which `own` hands an integration on, if another one serves.
pub(super) fn successor(servers: &BTreeSet<NodeId>, own: NodeId) -> Option<NodeId> {
    servers.range(own..).chain(servers).copied().find(|node| *node != own)
}
