//! Handles MQTT connection setup, from CONNECT to CONNACK, and connection teardown.
//!
//! A client logs in with a certificate or a password. Clients without a user name are accepted only
//! on listeners where the operator has enabled anonymous access. The broker sends the same response
//! for an unknown user name as for a wrong password.

use std::sync::Arc;

use lorawan::GatewayEui;
use mqtt::{Accept, CloseCause, Closed, Connect, ReasonCode, Version, Will};
use rand_chacha::rand_core::Rng;
use secrets::Secret;
use sha2::{Digest, Sha256};
use store::model::{CredentialCheck, MqttAccount, PasswordHash};
use store::{ANONYMOUS, Command, Refusal, Reply, State, is_shared};

use crate::cluster::pending::Waiter;
use crate::connection::client::{Client, Identity, LoginPhase};
use crate::connection::throttle::{Attempt, Turn};
use crate::inbound::gateways;
use crate::session::wills::LastWill;
use crate::{Broker, BrokerView, Effect, Incident, StreamId, Token};

/// The session expiry interval that means "never expires".
const NEVER_EXPIRES: u32 = u32::MAX;

impl Broker {
    pub(crate) fn connect(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        connect: Box<Connect>,
    ) {
        let has_no_accounts = self.left && view.state.mqtt_accounts().next().is_none();
        if !self.serving || has_no_accounts {
            return self.refuse(view, stream, ReasonCode::ServerUnavailable);
        }
        let name = connect.username.as_deref().unwrap_or_default();
        let Some(client) = self.clients.get(&stream) else { return };
        let named = |name: &str| view.state.shared_mqtt_account(name).filter(|_| name != ANONYMOUS);
        let is_guest = name.is_empty() && self.config.anonymous.contains(&client.listener);
        let certified = client.certified.as_deref().and_then(named);
        if let Some(account) = certified.or_else(|| is_guest.then(|| anonymous_account(view.state)))
        {
            return self.log_in(view, stream, account, None, connect);
        }
        // A password that the server has drawn cannot be guessed, so the right one never waits.
        let turn = match has_drawn_password(view.state, &connect) {
            true => Turn::Now,
            false => {
                self.throttle.take_turn(view.now.instant, Attempt::new(client.peer.ip(), &connect))
            }
        };
        match (turn, self.clients.get_mut(&stream)) {
            (Turn::Now, _) => self.authenticate(view, stream, connect),
            (Turn::At(at), Some(client)) => client.phase = LoginPhase::Waiting(connect, at),
            (Turn::At(_) | Turn::Never, _) => self.refuse(view, stream, ReasonCode::ServerBusy),
        }
    }

    /// Goes on with a login whose turn has come.
    pub(crate) fn authenticate_if_due(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if matches!(client.phase, LoginPhase::Waiting(_, at) if at <= view.now.instant)
            && let LoginPhase::Waiting(connect, _) =
                core::mem::replace(&mut client.phase, LoginPhase::Silent)
        {
            self.authenticate(view, stream, connect);
        }
    }

    fn authenticate(&mut self, view: BrokerView<'_>, stream: StreamId, connect: Box<Connect>) {
        let name = connect.username.as_deref().unwrap_or_default();
        let password = password_of(&connect);
        let digest = digest(password);
        let Some(account) = view.state.shared_mqtt_account(name).filter(|_| name != ANONYMOUS)
        else {
            return self.connect_gateway(view, stream, digest, connect);
        };
        match &account.password {
            PasswordHash::Sha256(wanted) if *wanted == digest => {
                self.log_in(view, stream, account, None, connect);
            }
            PasswordHash::Sha256(_) => self.refuse_password(view, stream, &connect),
            PasswordHash::Phc(phc) if self.passwords.is_cached(name, phc, &digest) => {
                self.note_right_password(stream, &connect);
                self.log_in(view, stream, account, None, connect);
            }
            PasswordHash::Phc(phc) => {
                let password = String::from_utf8(password.to_vec()).unwrap_or_default();
                self.check_password(view, stream, phc.clone(), password, connect);
            }
        }
    }

    fn note_right_password(&mut self, stream: StreamId, connect: &Connect) {
        if let Some(client) = self.clients.get(&stream) {
            self.throttle.succeeded(Attempt::new(client.peer.ip(), connect));
        }
    }

    fn refuse_password(&mut self, view: BrokerView<'_>, stream: StreamId, connect: &Connect) {
        if let Some(&Client { peer, .. }) = self.clients.get(&stream).map(|client| &**client) {
            self.throttle.failed(view.now.instant, Attempt::new(peer.ip(), connect));
            let account = connect.username.clone().unwrap_or_default();
            self.incidents.push(Incident::Denied { peer, account, action: "log_in", topic: None });
        }
        self.refuse(view, stream, ReasonCode::BadUserNameOrPassword);
    }

    /// Lets in a gateway whose user name is its EUI, and whose password is its token.
    fn connect_gateway(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        token: [u8; 32],
        connect: Box<Connect>,
    ) {
        let named =
            connect.username.as_deref().and_then(|name| view.state.gateway(name.parse().ok()?));
        if let Some(gateway) = named {
            let id = gateway.gateway_id;
            let check = gateway.check(Some(token), None);
            if check == CredentialCheck::Current {
                let account = gateways::account_without_rights(id.to_string());
                return self.log_in(view, stream, account, Some((id, token)), connect);
            }
            self.tell_gateway(stream, id, gateways::GatewayNews::Refused(check), None);
        }
        self.refuse_password(view, stream, &connect);
    }

    fn check_password(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        phc: String,
        password: String,
        connect: Box<Connect>,
    ) {
        let Some(token) = self.passwords.begin_check(stream, &mut self.tokens) else {
            return self.refuse(view, stream, ReasonCode::ServerBusy);
        };
        if let Some(client) = self.clients.get_mut(&stream) {
            client.phase = LoginPhase::Checking(connect);
        }
        let password = Secret::new(password);
        self.effects.push_back(Effect::CheckPassword { token, password, phc });
    }

    /// Handles the result of a password check. Returns `false` if the broker did not request this
    /// password check.
    pub fn handle_password_checked(
        &mut self,
        view: BrokerView<'_>,
        token: Token,
        fits: bool,
    ) -> bool {
        let Some(stream) = self.passwords.end_check(token) else { return false };
        let Some(client) = self.clients.get_mut(&stream) else { return true };
        let LoginPhase::Checking(connect) =
            core::mem::replace(&mut client.phase, LoginPhase::Silent)
        else {
            return true;
        };
        let name = connect.username.clone().unwrap_or_default();
        match view.state.shared_mqtt_account(&name) {
            Some(account) if fits => {
                if let PasswordHash::Phc(phc) = &account.password {
                    self.passwords.remember(name, phc, &digest(password_of(&connect)));
                }
                self.note_right_password(stream, &connect);
                self.log_in(view, stream, account, None, connect);
            }
            Some(_) | None => self.refuse_password(view, stream, &connect),
        }
        self.settle(view, stream);
        true
    }

    fn log_in(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        account: Arc<MqttAccount>,
        gateway: Option<(GatewayEui, [u8; 32])>,
        mut connect: Box<Connect>,
    ) {
        let assigned = connect.client_id.is_empty();
        if assigned {
            connect.client_id = format!("tern-{:016x}", self.rng.next_u64());
        }
        let name = format!("{}/{}", account.name, connect.client_id);
        let stamp = self.stamp(view, &name);
        let Some(peer) = self.clients.get(&stream).map(|client| client.peer) else { return };
        let identity = Arc::new(Identity { account, name: name.clone(), peer, stamp, gateway });
        if let Some(Will { topic, .. }) = &connect.will
            && (gateways::is_of_gateway(view.state, topic.as_str())
                || !self.authorize(view, &identity, topic))
        {
            // The account is not allowed to publish the client's will message. Many MQTT libraries
            // set a Last Will by default, so an unauthorized Last Will should not make the login
            // fail. Accept the client, but drop its unauthorized Last Will. The state of a gateway
            // follows its connection, and needs no will.
            connect.will = None;
        }
        let limit = if identity.account.name == ANONYMOUS || gateway.is_some() {
            0
        } else {
            self.config.session_expiry_s
        };
        let requested = connect.session_expiry_secs(Some(limit)).unwrap_or(NEVER_EXPIRES);
        let expiry_s = requested.min(limit);
        let stored_expiry = view.state.client_session(&name).map(|session| session.expiry_s);
        // A session with an expiry interval of 0 ended when its connection closed, so it cannot be
        // resumed.
        connect.clean_start |= stored_expiry == Some(0);
        let exists = self.opening.remove(&name) || stored_expiry.is_some();
        let persistent = expiry_s > 0 || stored_expiry > Some(0) || exists && self.quorum;
        if persistent && !self.quorum {
            return self.refuse(view, stream, ReasonCode::ServerUnavailable);
        }
        let Some(client) = self.clients.get_mut(&stream) else { return };
        (client.assigned, client.expiry_s, client.persistent) = (assigned, expiry_s, persistent);
        let last =
            |will| Box::new(LastWill { will, identity: Arc::clone(&identity), logged: false });
        client.will = connect.will.take().map(last);
        client.identity = Some(Arc::clone(&identity));
        if let Some(older) = self.names.insert(name.clone(), stream) {
            self.end(view, older, ReasonCode::SessionTakenOver);
        }
        // Closing the client's old connection might have removed the client's entry from
        // `self.names`, so insert the entry again.
        self.names.insert(name.clone(), stream);
        self.session_resumed(view, &name, !connect.clean_start);
        self.claim(view, stream);
        let open = persistent.then(|| Command::OpenClientSession {
            client_id: name,
            account: identity.account.name.clone(),
            clean_start: connect.clean_start,
            expiry_s,
            node: self.config.node,
        });
        let will = self.will_command(view, stream, !connect.clean_start);
        if open.is_none() && will.is_none() {
            return self.accept(view, stream, &connect, false);
        }
        if let Some(client) = self.clients.get_mut(&stream) {
            client.phase = LoginPhase::Opening(connect);
        }
        will.into_iter().for_each(|will| self.propose(Waiter::Will(stream), will));
        open.into_iter().for_each(|open| self.propose(Waiter::Open(stream), open));
    }

    /// Completes the connection of a client with a non-persistent session. Called when the attempt
    /// to store the client's will message in the cluster has succeeded or failed. A failure to
    /// store the will message does not prevent the client from connecting.
    pub(crate) fn will_committed(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream).filter(|one| !one.persistent) else {
            return;
        };
        if let LoginPhase::Opening(connect) =
            core::mem::replace(&mut client.phase, LoginPhase::Silent)
        {
            self.accept(view, stream, &connect, false);
            self.settle(view, stream);
        }
    }

    pub(crate) fn session_committed(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        reply: &Reply,
    ) {
        let Reply::ClientSession { present, fence } = reply else {
            return self.refuse_session(view, stream, reply);
        };
        let Some(client) = self.clients.get_mut(&stream) else {
            return self.close_unwanted(view, *fence);
        };
        let LoginPhase::Opening(connect) =
            core::mem::replace(&mut client.phase, LoginPhase::Silent)
        else {
            return;
        };
        client.fence = Some(*fence);
        let name = client.name().to_owned();
        if *present {
            self.offline.resume(view, client, self.config.session);
        } else {
            self.offline.discard(&name);
        }
        let wanted: Vec<_> = view.state.subscriptions(&name).cloned().collect();
        for subscription in &wanted {
            self.restore_subscription(view, stream, subscription);
        }
        self.accept(view, stream, &connect, *present);
        self.load(view, stream);
        self.settle(view, stream);
    }

    /// Rejects a client's connection because the cluster refused to open a session for the client.
    fn refuse_session(&mut self, view: BrokerView<'_>, stream: StreamId, reply: &Reply) {
        let Reply::Refused(why) = reply else { return };
        let reason = match why {
            Refusal::LimitReached(_) => ReasonCode::QuotaExceeded,
            Refusal::InUse(_) => ReasonCode::ClientIdentifierNotValid,
            Refusal::NotFound(_)
            | Refusal::AlreadyExists(_)
            | Refusal::Fenced
            | Refusal::Invalid(_) => ReasonCode::NotAuthorized,
        };
        if let Some(client) = self.clients.get(&stream) {
            let (name, why) = (client.name().to_owned(), why.to_string());
            self.incidents.push(Incident::NoSession { name, why });
        }
        self.refuse(view, stream, reason);
    }

    /// Closes a session whose client disconnected before the cluster had finished opening it.
    pub(crate) fn close_unwanted(&mut self, view: BrokerView<'_>, fence: u64) {
        let session = view.state.client_sessions().find(|session| session.fence == fence);
        let Some(client_id) = session.map(|session| session.client_id.clone()) else { return };
        let command = Command::CloseClientSession { client_id, fence, end: false, expiry_s: None };
        self.propose(Waiter::Nobody, command);
    }

    fn accept(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        connect: &Connect,
        session_present: bool,
    ) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let is_v5 = connect.version == Version::V5;
        let shortened = client.expiry_s != connect.properties.session_expiry_secs.unwrap_or(0);
        let accept = Accept {
            session_present,
            assigned_client_id: (is_v5 && client.assigned).then(|| connect.client_id.clone()),
            session_expiry_secs: (is_v5 && shortened).then_some(client.expiry_s),
        };
        if client.connection.accept(view.now.instant, accept).is_ok() {
            (client.phase, client.connected_at) = (LoginPhase::Open, Some(view.now.wall));
            let window = client.connection.receive_maximum();
            client.session.connected(window);
            if session_present {
                client.session.resumed();
            }
        }
    }

    pub(crate) fn refuse(&mut self, view: BrokerView<'_>, stream: StreamId, reason: ReasonCode) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if reason == ReasonCode::ServerUnavailable {
            client.connection.hang_up();
        } else {
            client.connection.refuse(reason);
        }
        self.settle(view, stream);
    }

    /// Disconnects a client with the given reason.
    pub(crate) fn end(&mut self, view: BrokerView<'_>, stream: StreamId, reason: ReasonCode) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        client.connection.disconnect(reason);
        client.ordering.is_ending = true;
        self.settle(view, stream);
    }

    /// Disconnects all clients that use an account, after that account has been modified or
    /// deleted.
    pub fn handle_account_changed(&mut self, view: BrokerView<'_>, account: &str) {
        self.passwords.forget(account);
        let of_account = |client: &Client| {
            client.identity.as_ref().is_some_and(|identity| identity.account.name == account)
        };
        // All session names that begin with `ACCOUNT/`: in ASCII, `0` follows `/`.
        let named = self.names.range(format!("{account}/")..format!("{account}0"));
        let named = named.map(|(_, stream)| *stream);
        let streams: Vec<_> = named
            .filter(|stream| self.clients.get(stream).is_some_and(|c| of_account(c)))
            .collect();
        for stream in streams {
            self.end(view, stream, ReasonCode::NotAuthorized);
        }
    }

    /// Disconnects a client after the cluster has ended the client's session or assigned the
    /// session to another connection.
    pub(crate) fn handle_fenced(
        &mut self,
        view: BrokerView<'_>,
        name: &str,
        fence: u64,
        reason: ReasonCode,
    ) {
        let Some(stream) = self.names.get(name).copied() else { return };
        if self.clients.get(&stream).is_some_and(|client| client.fence == Some(fence)) {
            self.end(view, stream, reason);
        }
    }

    pub(crate) fn closed(&mut self, view: BrokerView<'_>, stream: StreamId, closed: &Closed) {
        self.propose_dequeue(view, stream);
        self.flush(stream);
        let Some(mut client) = self.clients.remove(&stream) else { return };
        self.timers.set(stream, None);
        self.effects.push_back(Effect::Close { stream });
        if !self.serving && !client.connection.has_stream_ended() {
            self.closing.insert(stream);
        }
        let will = client.will.take();
        self.awaiting_acks.remove(&stream);
        self.backlog.remove(stream);
        for (_, subscribed) in client.subscriptions.iter().filter(|(text, _)| !is_shared(text)) {
            self.remove_route(view, stream, &subscribed.filter);
        }
        let name = client.name().to_owned();
        self.incidents.push(Incident::Ended {
            peer: client.peer,
            name: name.clone(),
            cause: closed.cause,
        });
        if self.names.get(&name) == Some(&stream) {
            self.names.remove(&name);
        }
        // A session expiry interval in the DISCONNECT replaces the interval in the CONNECT (MQTT
        // 5.0 §3.14.2.2.2).
        let changed = closed.session_expiry_secs;
        let changed = changed.map(|secs| secs.min(self.config.session_expiry_s));
        let changed = changed.filter(|_| client.persistent);
        let lives_s = changed.unwrap_or(client.expiry_s);
        let ends = lives_s == 0;
        let goes_on = client.fence.is_some() && !ends;
        let has_left = matches!(closed.cause, CloseCause::ClientLeft { .. });
        if !has_left {
            self.withdraw(view, stream);
        }
        if goes_on {
            self.proposals.keep_qos2(stream, &name);
        }
        if has_left {
            self.proposals.adopt(stream);
        }
        if let Some(fence) = client.fence {
            let client_id = name.clone();
            self.propose(
                Waiter::Nobody,
                Command::CloseClientSession { client_id, fence, end: ends, expiry_s: changed },
            );
            client.session.disconnected();
            if !ends {
                self.offline.save(name, *client, fence);
            }
        }
        match will {
            Some(last) if closed.publish_will => self.will_is_due(view, *last, lives_s),
            Some(last) => self.end_will(view, *last, false),
            None => {}
        }
    }
}

/// Returns the account for anonymous clients, which connect without a user name. If the operator
/// has not created an account for anonymous clients, this function returns a default account with
/// no permissions.
pub(crate) fn anonymous_account(state: &State) -> Arc<MqttAccount> {
    state
        .shared_mqtt_account(ANONYMOUS)
        .unwrap_or_else(|| gateways::account_without_rights(ANONYMOUS.to_owned()))
}

/// Returns whether a client shows the password that the server has drawn for its account or
/// gateway.
fn has_drawn_password(state: &State, connect: &Connect) -> bool {
    let name = connect.username.as_deref().unwrap_or_default();
    let digest = digest(password_of(connect));
    match state.mqtt_account(name) {
        Some(account) => account.password == PasswordHash::Sha256(digest),
        None => (name.parse().ok().and_then(|id| state.gateway(id)))
            .is_some_and(|gateway| gateway.check(Some(digest), None) == CredentialCheck::Current),
    }
}

fn password_of(connect: &Connect) -> &[u8] {
    connect.password.as_ref().map_or(&[][..], |password| &password.0)
}

fn digest(password: &[u8]) -> [u8; 32] {
    Sha256::digest(password).into()
}
