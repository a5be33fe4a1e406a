//! Applies changes to persistent MQTT sessions: ownership, subscriptions and expiry. The replicated
//! state machine determines which connection owns a client identifier, by assigning each new
//! connection a higher fencing token. A connection with an outdated fencing token can no longer
//! change the session.

use std::collections::BTreeMap;
use std::sync::Arc;

use mac::NodeId;
use mqtt::Subscription;
use planted_bugs::Bug;

use crate::apply::{Applied, ApplyResult, Change, Dropped};
use crate::broker::client_session::ClientSession;
use crate::broker::holdings::{Count, Holder};
use crate::legacy::OldRule;
use crate::limits::{CLEANED_GRACE_MICROS, ENTRY_STEPS, FIRST_EVENTS};
use crate::{MqttLimit, MqttSubscription, Refusal, Reply, State, is_shared};

/// The parameters of a connection that requests a persistent session.
pub(crate) struct SessionRequest<'a> {
    pub(crate) client_id: &'a str,
    pub(crate) account: &'a str,
    pub(crate) clean_start: bool,
    pub(crate) expiry_s: u32,
    pub(crate) node: NodeId,
}

impl State {
    pub(crate) fn open_client_session(
        &mut self,
        opening: &SessionRequest<'_>,
        applied: &mut Applied,
    ) -> ApplyResult {
        let SessionRequest { client_id, account, .. } = *opening;
        if !self.mqtt_accounts.contains_key(account) {
            return Err(Refusal::NotFound(format!("MQTT account {account}")));
        }
        let ends_at = self.client_session(client_id).and_then(|old| old.ends_at_ticks);
        if !self.is_under(OldRule::SessionsEndAtOnce)
            && ends_at.is_some_and(|end| end <= self.core.ticks)
        {
            self.end_session(client_id, applied);
        }
        let old = self.client_sessions.get(client_id).cloned();
        let sessions = self.client_sessions.len() as u64;
        match &old {
            Some(old) if old.account != account => {
                let text = format!("client identifier {client_id} belongs to another account");
                return Err(Refusal::InUse(text));
            }
            None if !self.has_room(MqttLimit::Sessions, &Holder::account(account), sessions, 1) => {
                let sessions_max = self.mqtt_limit(MqttLimit::Sessions);
                let text = format!("{sessions_max} persistent sessions exist already");
                return Err(Refusal::LimitReached(text));
            }
            Some(_) | None => {}
        }
        if let Some((old, node)) = old.as_ref().and_then(|old| Some((old, old.node?))) {
            let (client_id, fence) = (old.client_id.clone(), old.fence);
            applied.changes.push(Change::ClientTaken { client_id, node, fence });
        }
        if opening.clean_start {
            self.drop_session(client_id, applied);
        }
        let present = old.is_some() && !opening.clean_start;
        self.core.last_fence += 1;
        let fence = self.core.last_fence;
        let (node, expiry_s) = (Some(opening.node), opening.expiry_s);
        if present {
            self.change_client(client_id, |session| {
                *session =
                    ClientSession { fence, node, expiry_s, ends_at_ticks: None, ..session.clone() };
            });
        } else {
            self.insert_client(ClientSession {
                client_id: client_id.to_owned(),
                account: account.to_owned(),
                fence,
                node,
                expiry_s,
                ends_at_ticks: None,
                subscriptions: imbl::OrdMap::new(),
                queue: imbl::OrdMap::new(),
                next: 1,
                dropped: 0,
                created_at: self.time(),
                turns: BTreeMap::new(),
                qos2: crate::Qos2State::default(),
            });
        }
        if present && old.is_some_and(|old| old.shares()) {
            self.reassign_from_offline_members(applied);
        }
        let node = opening.node;
        applied.changes.push(Change::ClientOpened { client_id: client_id.into(), node, present });
        self.catch_up(client_id, FIRST_EVENTS, applied);
        Ok(Reply::ClientSession { present, fence })
    }

    pub(crate) fn close_client_session(
        &mut self,
        client_id: &str,
        fence: u64,
        (end, expiry_s): (bool, Option<u32>),
        applied: &mut Applied,
    ) -> ApplyResult {
        self.owned_session(client_id, fence)?;
        self.change_client(client_id, |session| {
            session.expiry_s = expiry_s.unwrap_or(session.expiry_s);
        });
        if end || self.client_session(client_id).is_some_and(|session| session.expiry_s == 0) {
            self.end_session(client_id, applied);
        } else {
            self.disconnect(client_id, applied);
        }
        Ok(Reply::Done)
    }

    /// Returns the session, provided that `fence` is the fencing token of the session's newest
    /// connection.
    pub(super) fn owned_session(
        &self,
        client_id: &str,
        fence: u64,
    ) -> Result<&ClientSession, Refusal> {
        match self.client_session(client_id) {
            None => Err(Refusal::NotFound(format!("session {client_id}"))),
            Some(session) if session.fence != fence => Err(Refusal::Fenced),
            Some(session) => Ok(session),
        }
    }

    pub(crate) fn subscribe(
        &mut self,
        client_id: &str,
        fence: u64,
        add: &[MqttSubscription],
        remove: &[String],
        applied: &mut Applied,
    ) -> ApplyResult {
        let session = self.owned_session(client_id, fence)?;
        let mut wanted = session.subscriptions.clone();
        remove.iter().for_each(|filter| {
            wanted.remove(filter);
        });
        for subscription in add {
            check_filter(&subscription.filter, !self.is_under(OldRule::NoSharedSubscriptions))?;
            wanted.insert(subscription.filter.clone(), subscription.clone());
        }
        let (holder, before) = (Holder::account(&session.account), session.subscriptions.len());
        if wanted.len() > before {
            self.check_subscriptions(&session.account, wanted.len())?;
        }
        let holdings = &mut self.index.holdings;
        holdings.count(Count::Out, MqttLimit::Subscriptions, &holder, before as u64);
        holdings.count(Count::In, MqttLimit::Subscriptions, &holder, wanted.len() as u64);
        remove.iter().for_each(|filter| self.index.unsubscribed(client_id, filter));
        add.iter().for_each(|subscription| self.index.subscribed(client_id, subscription));
        self.change_client(client_id, |session| {
            session.turns.retain(|share, _| wanted.contains_key(share));
            session.subscriptions = wanted;
        });
        let unqueued = add.iter().filter(|it| it.qos == 0).map(|it| &it.filter);
        self.end_cursors(client_id, &remove.iter().chain(unqueued).collect(), applied);
        if add.iter().any(|subscription| is_shared(&subscription.filter)) {
            self.reassign_from_offline_members(applied);
        }
        Ok(Reply::Done)
    }

    /// Checks whether a session can grow to `count` subscriptions.
    fn check_subscriptions(&self, account: &str, count: usize) -> Result<(), Refusal> {
        let max = self.mqtt_count_limit(MqttLimit::SessionSubscriptions);
        let text = if count > max {
            format!("a session has at most {max} subscriptions")
        } else if !self.is_under(OldRule::FixedMqttLimits)
            && !self.has_room_for_subscriptions(account)
        {
            format!(
                "{} subscriptions are stored already",
                self.mqtt_limit(MqttLimit::Subscriptions)
            )
        } else {
            return Ok(());
        };
        Err(Refusal::LimitReached(text))
    }

    /// Records that a client has disconnected, and sets the time at which its session expires.
    fn disconnect(&mut self, client_id: &str, applied: &mut Applied) {
        self.reassign(client_id, false, applied);
        let now = self.core.ticks;
        self.change_client(client_id, |session| {
            session.node = None;
            let lives = u64::from(session.expiry_s).saturating_mul(1_000_000);
            let has_end = session.expiry_s != u32::MAX;
            session.ends_at_ticks = has_end.then_some(now.saturating_add(lives));
        });
    }

    /// Marks all MQTT clients of `node` as disconnected. Sessions with an expiry interval of 0 end
    /// immediately.
    pub(crate) fn disconnect_clients_of(&mut self, node: NodeId, applied: &mut Applied) {
        let connected = self.client_sessions.values().filter(|one| one.node == Some(node));
        let connected = connected.map(|one| (one.client_id.clone(), one.expiry_s));
        for (client_id, expiry_s) in connected.collect::<Vec<_>>() {
            if planted_bugs::planted(Bug::QueueLostAtStart) {
                self.change_client(&client_id, |session| session.queue.clear());
            }
            if expiry_s == 0 {
                self.end_session(&client_id, applied);
            } else {
                self.disconnect(&client_id, applied);
            }
        }
    }

    /// Sets or clears the expiry time of each session whose client is connected to `node`.
    ///
    /// After a long outage, the leader marks an unreachable node as `Cleaned`. The node might still
    /// be serving its clients, and might come back. The cluster therefore continues to treat the
    /// node's MQTT clients as connected. However, the clients' sessions expire if the node stays
    /// away for another week (see [`CLEANED_GRACE_MICROS`]). A session lasts longer than that week
    /// if its client requested a longer expiry interval.
    pub(crate) fn limit_clients_of(&mut self, node: NodeId, is_given_up: bool) {
        let now = self.core.ticks;
        let connected = self.client_sessions.values().filter(|one| one.node == Some(node));
        for client_id in connected.map(|one| one.client_id.clone()).collect::<Vec<_>>() {
            self.change_client(&client_id, |session| {
                let lives = u64::from(session.expiry_s).saturating_mul(1_000_000);
                let end = now.saturating_add(lives.max(CLEANED_GRACE_MICROS));
                let has_end = is_given_up && session.expiry_s != u32::MAX;
                session.ends_at_ticks = has_end.then_some(end);
            });
        }
    }

    /// Ends sessions whose clients have been disconnected for their entire expiry interval. After
    /// [`ENTRY_STEPS`], the rest is left to the next entries.
    pub(crate) fn end_expired_sessions(&mut self, applied: &mut Applied) {
        let mut steps = 0;
        while (steps < ENTRY_STEPS || self.is_under(OldRule::SessionsEndAtOnce))
            && let Some((_, client_id)) = self
                .index
                .session_ends
                .get_min()
                .filter(|(end, _)| *end <= self.core.ticks)
                .cloned()
        {
            steps += self.client_session(&client_id).map_or(1, ClientSession::steps);
            let messages = self.end_session(&client_id, applied);
            if messages > 0 {
                applied.dropped.push(Dropped::SessionExpired { client_id, messages });
            }
        }
    }

    /// Ends every session that belongs to an MQTT account.
    pub(crate) fn end_sessions_of(&mut self, account: &str, applied: &mut Applied) {
        let owned = self.sessions_of(account).map(|session| session.client_id.clone());
        for client_id in owned.collect::<Vec<_>>() {
            self.end_session(&client_id, applied);
        }
    }

    pub(crate) fn end_client_sessions(
        &mut self,
        names: &[String],
        applied: &mut Applied,
    ) -> ApplyResult {
        for name in names {
            self.end_session(name, applied);
        }
        Ok(Reply::Done)
    }

    /// Returns the number of messages that were still queued.
    fn end_session(&mut self, client_id: &str, applied: &mut Applied) -> u64 {
        let listed = self.listed_for(client_id);
        let Some(session) = self.drop_session(client_id, applied) else { return 0 };
        let (node, fence) = (session.node, session.fence);
        let client_id = session.client_id.clone();
        applied.changes.push(Change::ClientEnded { client_id, node, fence });
        session.queue.len() as u64 + listed
    }

    fn drop_session(
        &mut self,
        client_id: &str,
        applied: &mut Applied,
    ) -> Option<Arc<ClientSession>> {
        self.reassign(client_id, true, applied);
        let session = Arc::clone(self.client_sessions.get(client_id)?);
        for place in session.queue.values() {
            self.release(client_id, place.pointer);
        }
        self.client_sessions.remove(client_id);
        self.index.session_changed(Some(&session), None);
        self.drop_cursors(client_id);
        for filter in session.subscriptions.keys() {
            self.index.unsubscribed(client_id, filter);
        }
        Some(session)
    }

    fn insert_client(&mut self, session: ClientSession) {
        let session = Arc::new(session);
        self.index.session_changed(None, Some(&session));
        self.client_sessions.insert(session.client_id.clone(), session);
    }

    /// Modifies a session in place, and updates the index that orders sessions by expiry time.
    pub(super) fn change_client(
        &mut self,
        client_id: &str,
        change: impl FnOnce(&mut ClientSession),
    ) {
        let Some(session) = self.client_sessions.get_mut(client_id) else { return };
        let before = session.ends_at_ticks;
        change(Arc::make_mut(session));
        let after = session.ends_at_ticks;
        if before == after {
            return;
        }
        if let Some(end) = before {
            self.index.session_ends.remove(&(end, client_id.to_owned()));
        }
        if let Some(end) = after {
            self.index.session_ends.insert((end, client_id.to_owned()));
        }
    }
}

/// Rejects a topic filter that is malformed or not yet supported. Shared subscriptions are rejected
/// unless `may_share`.
fn check_filter(text: &str, may_share: bool) -> Result<(), Refusal> {
    match text.parse::<Subscription>() {
        Ok(Subscription { group: Some(_), .. }) if !may_share => {
            let text = "persistent sessions have no shared subscriptions";
            Err(Refusal::Invalid(text.into()))
        }
        Ok(_) => Ok(()),
        Err(error) => Err(Refusal::Invalid(error.to_string())),
    }
}
