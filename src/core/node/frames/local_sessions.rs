//! The sessions of the local joins that the log does not have yet: this node's own, and those of
//! the members that it reaches. The MAC layer sees them beside those of the replicated state.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::{DevAddr, DevEui, JoinNonce};
use mac::{DeviceSession, FCntRange, LOCAL_NONCE_WINDOW, LocalJoinView, NodeId, SessionEpoch};
use store::State;
use store::model::LocalJoin;

use super::local_downlinks::summaries::QueueSummaries;

/// With so many joins, about 100 MB, the node answers no more until the log has taken some.
const JOINS_MAX: usize = 65_536;

/// Identifies a local join in the whole cluster.
pub(crate) type JoinId = (DevEui, SessionEpoch);

#[derive(Debug)]
struct Entry {
    local: LocalJoin,
    /// `None` while the replicated state lacks the device, or has the join.
    session: Option<DeviceSession>,
}

#[derive(Debug, Default)]
pub(crate) struct LocalSessions {
    /// See [`crate::MemberSettings::local_joins`].
    is_enabled: bool,
    entries: BTreeMap<JoinId, Box<Entry>>,
    addresses: BTreeSet<(DevAddr, JoinId)>,
    /// The highest JoinNonce that this node has used for each device. It outlives the join, because
    /// after a restart the node may have applied fewer entries than before.
    last_nonces: BTreeMap<DevEui, JoinNonce>,
    /// The downlinks of any session that the log does not know either.
    pub(crate) queues: QueueSummaries,
}

pub(crate) const fn id_of(local: &LocalJoin) -> JoinId {
    (local.join.dev_eui, local.epoch())
}

const fn ids_of(dev_eui: DevEui) -> core::ops::RangeInclusive<JoinId> {
    (dev_eui, SessionEpoch(0))..=(dev_eui, SessionEpoch(u32::MAX))
}

impl LocalSessions {
    pub(crate) fn new(is_enabled: bool) -> Self {
        Self { is_enabled, ..Self::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = JoinId> {
        self.entries.keys().copied()
    }

    pub(crate) fn get(&self, id: JoinId) -> Option<&LocalJoin> {
        Some(&self.entries.get(&id)?.local)
    }

    /// Returns a device's joins, in the order of their JoinNonces.
    pub(crate) fn of_device(&self, dev_eui: DevEui) -> impl DoubleEndedIterator<Item = &LocalJoin> {
        self.entries.range(ids_of(dev_eui)).map(|(_, entry)| &entry.local)
    }

    pub(crate) fn session(&self, id: JoinId) -> Option<&DeviceSession> {
        self.entries.get(&id)?.session.as_ref()
    }

    pub(crate) fn with_address(&self, dev_addr: DevAddr) -> impl Iterator<Item = JoinId> {
        let from = self.addresses.range((dev_addr, JoinId::default())..);
        from.take_while(move |(address, _)| *address == dev_addr).map(|(_, id)| *id)
    }

    /// Returns how the node `own` would answer a join-request; `None` if it cannot.
    pub(crate) fn view(
        &self,
        state: &State,
        own: NodeId,
        dev_eui: DevEui,
        is_on_this_side: bool,
    ) -> Option<LocalJoinView> {
        let lane = state.join_lane(own).filter(|_| self.is_enabled)?;
        let committed = state.device(dev_eui)?.keys.as_ref()?.next_join_nonce;
        // Some devices demand a higher JoinNonce than their last, from whichever node that came.
        let latest = self.of_device(dev_eui).next_back().map(|one| one.join.expected_join_nonce);
        let last = latest.max(self.last_nonces.get(&dev_eui).copied());
        let lowest = last.map_or(0, |last| last.0.saturating_add(1)).max(committed.0);
        let next = lane.first_from(JoinNonce(lowest));
        let join_nonce = (next.0 - committed.0 < LOCAL_NONCE_WINDOW).then_some(next);
        Some(LocalJoinView {
            join_nonce,
            has_joined: latest.is_some(),
            is_on_this_side,
            is_full: self.is_full(),
        })
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() >= JOINS_MAX
    }

    /// Records a JoinNonce of this node. Returns whether it is the highest so far.
    pub(crate) fn note_nonce(&mut self, dev_eui: DevEui, used: JoinNonce) -> bool {
        let last = self.last_nonces.entry(dev_eui).or_default();
        *last = used.max(*last);
        *last == used
    }

    /// Takes back the latest JoinNonce, whose join-accept was given to no gateway.
    pub(crate) fn return_nonce(&mut self, dev_eui: DevEui, unused: JoinNonce) {
        if let Some(last) = self.last_nonces.get_mut(&dev_eui).filter(|last| **last == unused) {
            last.0 -= 1;
        }
    }

    pub(crate) fn insert(&mut self, state: &State, local: LocalJoin) {
        let id = id_of(&local);
        self.addresses.insert((local.join.dev_addr, id));
        self.entries.insert(id, Box::new(Entry { session: session_of(state, &local), local }));
    }

    /// Returns whether there was such a join.
    pub(crate) fn remove(&mut self, id: JoinId) -> bool {
        let entry = self.entries.remove(&id);
        entry.is_some_and(|entry| self.addresses.remove(&(entry.local.join.dev_addr, id)))
    }

    /// Derives the sessions of one device anew, or those of all, after the state has changed.
    pub(crate) fn refresh(&mut self, state: &State, only: Option<DevEui>) {
        let entries = match only {
            Some(dev_eui) => self.entries.range_mut(ids_of(dev_eui)),
            None => self.entries.range_mut(..),
        };
        entries.for_each(|(_, entry)| entry.session = session_of(state, &entry.local));
    }
}

fn session_of(state: &State, local: &LocalJoin) -> Option<DeviceSession> {
    let profile = state.device_profile(state.device_awaiting(local)?.device_profile_id)?;
    let mut session = local.session(&profile.mac)?;
    // Like any range, this one is void when the log has recorded a restart of its owner.
    let owner = local.join.owner;
    let has_range = state.member(owner).is_some_and(|member| member.boot <= local.boot);
    session.n_f_cnt_down.range = has_range.then_some(FCntRange::of_local_join(owner));
    session.a_f_cnt_down.range = local.a_range.filter(|_| has_range);
    Some(session)
}
