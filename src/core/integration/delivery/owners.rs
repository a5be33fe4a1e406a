//! Decides which node delivers each integration.
//!
//! The leader gives an integration without a serving owner to the node that has the fewest. It
//! evens the numbers out only once after the serving nodes have changed. Otherwise it would take
//! an integration away from the one node that reaches its target, again and again.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use store::integrations::{DeliveryStep, Integration};
use store::{Id, NodeId};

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
}

impl Owners {
    /// Returns the claims that the leader proposes for the nodes that serve.
    pub fn appoint<'a>(
        &mut self,
        now: Instant,
        (leader, servers): (NodeId, &BTreeSet<NodeId>),
        integrations: impl Iterator<Item = &'a Integration>,
    ) -> Vec<(Id, DeliveryStep)> {
        if self.servers != *servers {
            (self.servers, self.changed_at) = (servers.clone(), Some(now));
        }
        if now < self.appoint_at {
            return Vec::new();
        }
        let mut owned: BTreeMap<_, _> = servers.iter().map(|node| (*node, Vec::new())).collect();
        let (before, mut homeless) = (core::mem::take(&mut self.absent), Vec::new());
        for one in integrations {
            match one.progress.owner.map(|node| (node, owned.get_mut(&node))) {
                Some((_, Some(own))) => own.push(one),
                Some((node, None)) => {
                    let since = before.get(&node).copied().unwrap_or(now);
                    self.absent.insert(node, since);
                    homeless.extend((now.since(since) >= GRACE).then_some(one));
                }
                None => homeless.push(one),
            }
        }
        let evens_out = self.changed_at.take_if(|at| now.since(*at) >= STABLE_FOR).is_some();
        let mut claims = Vec::new();
        while let Some(one) = homeless.pop().or_else(|| evens_out.then(|| spare(&mut owned))?) {
            let least = owned.iter_mut().min_by_key(|(node, own)| (own.len(), **node != leader));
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

/// Takes an integration from a node that has two more than another.
fn spare<'a>(owned: &mut BTreeMap<NodeId, Vec<&'a Integration>>) -> Option<&'a Integration> {
    let fewest = owned.values().map(Vec::len).min()?;
    owned.values_mut().filter(|own| own.len() > fewest + 1).max_by_key(|own| own.len())?.pop()
}

/// Returns the node to which `own` hands an integration on, if another one serves.
pub(super) fn successor(servers: &BTreeSet<NodeId>, own: NodeId) -> Option<NodeId> {
    servers.range(own..).chain(servers).copied().find(|node| *node != own)
}
