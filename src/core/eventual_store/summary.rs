//! What members tell each other in each round: the roots of their hash trees, and how much of the
//! other's rows they have on their disk.
//!
//! A shard's *version* rises whenever it gets a row. A holder that has pulled a shard from a member
//! notes the version that the member had before. It pulls again only when that version has risen.

use std::collections::BTreeMap;

use clock::{Instant, Now};

use crate::MemberId;
use crate::machine::EventualStore;
use crate::message::{Body, Root, Summary};
use crate::table::Shard;

/// What this member knows of another, under the current layout and of one of its incarnations.
#[derive(Debug, Default)]
pub(crate) struct Peer {
    pub(crate) incarnation: Option<u64>,
    pub(crate) summary: Option<Summary>,
    /// When the summary came; `None` if the link has broken since.
    pub(crate) heard_at: Option<Instant>,
    /// Up to which of its versions this member has its rows.
    pub(crate) received: BTreeMap<Shard, u64>,
    /// The same for this member's disk.
    pub(crate) durable: BTreeMap<Shard, u64>,
}

impl EventualStore {
    pub(crate) fn send_summary(&mut self, to: MemberId) {
        let Some(peer) = self.peers.get(&to).filter(|_| self.links.contains(&to)) else { return };
        let theirs = self.local.shards().filter(|(shard, _)| self.holders[shard].contains(&to));
        let roots = theirs.filter_map(|(shard, state)| {
            let (is_filled, is_settled) =
                (self.local.is_filled(shard), self.local.is_settled(shard));
            let (digest, version, lost) = (state.root, state.version, self.local.lost_span(shard));
            let root = Root { digest, version, is_filled, is_settled, lost };
            (state.root.rows > 0 || is_filled || !is_settled).then_some((shard, root))
        });
        self.stats.summaries_sent += 1;
        let summary = Summary {
            number: self.stats.summaries_sent,
            shards: roots.collect(),
            confirms: peer.incarnation,
            confirmed: peer.durable.clone(),
            floors: self.local.tables.iter().map(|(id, table)| (*id, table.floor)).collect(),
        };
        self.send(to, Body::Summary(summary));
    }

    pub(crate) fn handle_summary(
        &mut self,
        now: Now,
        (from, incarnation): (MemberId, u64),
        mut summary: Summary,
    ) {
        // A later version of the program may have more tables.
        summary.shards.retain(|shard, _| self.is_holder(*shard));
        if summary.confirms != Some(self.incarnation) {
            summary.confirmed.clear();
        }
        let Some(peer) = self.peers.get_mut(&from) else { return };
        let is_new = peer.incarnation != Some(incarnation);
        if is_new {
            *peer = Peer { incarnation: Some(incarnation), ..Peer::default() };
            self.pulls.forget(|source, _| source == from);
            self.housekeeping.distrust();
        } else if peer.summary.as_ref().is_some_and(|known| known.number >= summary.number) {
            return;
        }
        let is_wanted = |(shard, root): &(&Shard, &Root)| {
            peer.received.get(shard).is_none_or(|version| *version < root.version)
                || root.is_filled && !self.local.is_filled(**shard)
                || self.local.is_restored_by(**shard, from, root)
        };
        let wanted = summary.shards.iter().filter(is_wanted);
        self.pulls.wanted.extend(wanted.map(|(shard, _)| (*shard, from)));
        (peer.summary, peer.heard_at) = (Some(summary), Some(now.instant));
        self.update_filled();
        if is_new {
            self.send_summary(from);
        }
    }

    /// Notes as whole each shard for which this member has asked all others. The other way to a
    /// whole copy is to pull one.
    pub(crate) fn update_filled(&mut self) {
        let is_due = |shard: &Shard| {
            !self.local.is_filled(*shard) && self.is_holder(*shard) && self.has_asked_all(*shard)
        };
        let due: Vec<_> = self.holders.keys().copied().filter(is_due).collect();
        due.into_iter().for_each(|shard| self.local.set_filled(shard, true));
    }

    pub(crate) fn has_asked_all(&self, shard: Shard) -> bool {
        self.peers.values().all(|peer| {
            peer.durable.contains_key(&shard)
                || peer.summary.as_ref().is_some_and(|one| !one.shards.contains_key(&shard))
        })
    }

    /// Takes back what this member has noted as pulled, because it no longer has all of it.
    pub(crate) fn forget_pulls(&mut self, is_meant: impl Fn(Shard) -> bool) {
        self.pulls.forget(|_, shard| is_meant(shard));
        for peer in self.peers.values_mut() {
            peer.received.retain(|shard, _| !is_meant(*shard));
            peer.durable.retain(|shard, _| !is_meant(*shard));
        }
    }

    /// Returns up to which version of a shard `member` has this member's rows on its disk.
    pub(crate) fn confirmed_by(&self, member: MemberId, shard: Shard) -> Option<u64> {
        self.peers.get(&member)?.summary.as_ref()?.confirmed.get(&shard).copied()
    }

    /// Returns the lowest version that the other holders have confirmed, if there are any and all
    /// of them have.
    pub(crate) fn confirmed_by_all(&self, shard: Shard) -> Option<u64> {
        let others = self.holders[&shard].iter().filter(|holder| **holder != self.member);
        others.map(|holder| self.confirmed_by(*holder, shard)).min()?
    }
}
