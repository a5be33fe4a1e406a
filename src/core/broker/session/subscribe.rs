//! Handles SUBSCRIBE and UNSUBSCRIBE packets. A topic filter can match topics that the client's
//! account is not allowed to read. The broker therefore checks the account's permissions for each
//! message before delivering it. The broker accepts a subscription only if the account is allowed
//! to read at least one topic that the filter could match.

use mqtt::{
    Packet, PacketId, Qos, ReasonCode, RetainHandling, Suback, SubscribeEvent, SubscribeOptions,
    Subscription, TopicError, TopicFilter,
};
use store::{Command, MqttLimit, MqttSubscription, Reply, RetainedScan, is_shared};

use crate::cluster::pending::Waiter;
use crate::connection::client::ClientSubscription;
use crate::delivery::deliver::RouteOptions;
use crate::delivery::retained_delivery::PendingRetained;
use crate::relay::Item;
use crate::session::shared::may_share;
use crate::{Broker, BrokerView, Incident, StreamId};

/// Maximum number of shared subscriptions of a session. When a client leaves, the cluster goes
/// through its queue once for each of them.
const SHARED_MAX: usize = 100;

impl Broker {
    pub(crate) fn subscribe(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        event: SubscribeEvent,
    ) {
        let mut reasons = Vec::new();
        let (mut add, mut retained) = (Vec::new(), Vec::new());
        for (wanted, options) in event.requests {
            let text = match &wanted {
                Ok(wanted) => wanted.to_string(),
                Err(error) => error.to_string(),
            };
            let granted = self.grant(stream, wanted);
            let granted = granted.and_then(|filter| self.with_room(view, stream, &text, filter));
            reasons.push(match &granted {
                Ok(_) => options.qos.granted(),
                Err(reason) => {
                    let identity = self.clients.get(&stream).and_then(|it| it.identity.as_ref());
                    let denied = identity.filter(|_| *reason == ReasonCode::NotAuthorized);
                    self.incidents.extend(denied.map(|it| it.denied("subscribe", &text)));
                    let name = identity.map(|it| it.name.clone()).unwrap_or_default();
                    let reason = *reason;
                    self.incidents.push(Incident::NotGranted {
                        name,
                        wanted: text.clone(),
                        reason,
                    });
                    reason
                }
            });
            let Ok(filter) = granted else { continue };
            let identifier = event.subscription_id;
            let subscribed = ClientSubscription { filter: filter.clone(), options, identifier };
            let known = self.insert(view, stream, &text, subscribed.clone());
            add.push(stored(&text, &subscribed));
            if text.starts_with("$SYS/") {
                self.stats.hurry(view.now.instant);
            }
            let wants = match options.retain_handling {
                RetainHandling::Send => true,
                RetainHandling::SendIfNew => !known,
                RetainHandling::DoNotSend => false,
            };
            if wants && !is_shared(&text) {
                let scan = RetainedScan::new(filter);
                retained.push(PendingRetained { scan, qos: options.qos, identifier });
            }
        }
        let ack = Packet::Suback(Suback::new(event.packet_id, reasons));
        self.change_subscriptions(view, stream, ack, retained, add, Vec::new());
    }

    pub(crate) fn unsubscribe(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet_id: PacketId,
        filters: Vec<Result<Subscription, TopicError>>,
    ) {
        let mut reasons = Vec::new();
        let mut remove = Vec::new();
        for filter in filters {
            let Ok(subscription) = filter else {
                reasons.push(ReasonCode::TopicFilterInvalid);
                continue;
            };
            let text = subscription.to_string();
            let Some(client) = self.clients.get_mut(&stream) else { return };
            let known = client.subscriptions.remove(&text).is_some();
            client.pending_retained.remove(&text);
            if subscription.group.is_none() {
                self.remove_route(view, stream, &subscription.filter);
            }
            reasons.push(if known {
                ReasonCode::Success
            } else {
                ReasonCode::NoSubscriptionExisted
            });
            self.note_unsubscribed(stream, &text);
            remove.push(text);
        }
        let ack = Packet::Unsuback(Suback::new(packet_id, reasons));
        self.change_subscriptions(view, stream, ack, Vec::new(), Vec::new(), remove);
    }

    /// Acknowledges a client's SUBSCRIBE or UNSUBSCRIBE. If the change affects a shared
    /// subscription or a persistent session, the broker first waits for the cluster to commit the
    /// change.
    fn change_subscriptions(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        ack: Packet,
        retained: Vec<PendingRetained>,
        mut add: Vec<MqttSubscription>,
        mut remove: Vec<String>,
    ) {
        let Some(client) = self.clients.get(&stream) else { return };
        add.retain(|one| client.persistent || is_shared(&one.filter));
        remove.retain(|text| client.persistent || is_shared(text));
        let nothing = add.is_empty() && remove.is_empty();
        let Some(fence) = client.fence.filter(|_| !nothing) else {
            return self.ack_subscribe(view, stream, ack, retained);
        };
        let client_id = client.name().to_owned();
        let waiting = Waiter::Subscribe { stream, ack: Box::new(ack), retained };
        self.propose(waiting, Command::Subscribe { client_id, fence, add, remove });
    }

    pub(crate) fn subscribe_committed(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        ack: Packet,
        retained: Vec<PendingRetained>,
        reply: &Reply,
    ) {
        match reply {
            Reply::Done => {
                let item = Item::Subscribed(view.state.applied_index());
                self.relay.broadcast(view.now.instant, &item);
                self.ack_subscribe(view, stream, ack, retained);
            }
            Reply::Refused(_) => self.end(view, stream, ReasonCode::QuotaExceeded),
            Reply::Uplink(_)
            | Reply::Join(_)
            | Reply::Plan(_)
            | Reply::FCnt(_)
            | Reply::Local(_)
            | Reply::Admitted(_)
            | Reply::ClientSession { .. } => {}
        }
        self.settle(view, stream);
    }

    fn grant(
        &self,
        stream: StreamId,
        wanted: Result<Subscription, TopicError>,
    ) -> Result<TopicFilter, ReasonCode> {
        let subscription = wanted.map_err(|error| error.suback_reason())?;
        let client = self.clients.get(&stream).ok_or(ReasonCode::UnspecifiedError)?;
        if subscription.group.is_some() && !may_share(client) {
            return Err(ReasonCode::SharedSubscriptionsNotSupported);
        }
        let identity = client.identity.as_ref().ok_or(ReasonCode::NotAuthorized)?;
        let may_match = identity.account.may_match(identity.client_id(), &subscription.filter);
        let may_match = may_match || identity.takes_commands(subscription.filter.as_str());
        may_match.then_some(subscription.filter).ok_or(ReasonCode::NotAuthorized)
    }

    /// Returns the filter, or an error if the client already has too many subscriptions. Replacing
    /// an existing subscription is allowed even when the client has reached its limit.
    fn with_room(
        &self,
        view: BrokerView<'_>,
        stream: StreamId,
        text: &str,
        filter: TopicFilter,
    ) -> Result<TopicFilter, ReasonCode> {
        let Some(client) = self.clients.get(&stream) else { return Ok(filter) };
        let limit = view.state.mqtt_count_limit(MqttLimit::SessionSubscriptions);
        let is_stored = client.persistent || is_shared(text);
        let account = client.identity.as_ref().map_or("", |identity| &identity.account.name);
        let known = client.subscriptions.contains_key(text);
        let from_shared = || client.subscriptions.range("$share/".to_owned()..);
        let shared = || from_shared().take_while(|(text, _)| is_shared(text)).count();
        let is_full = client.subscriptions.len() >= limit
            || is_shared(text) && shared() >= SHARED_MAX
            || is_stored && !view.state.has_room_for_subscriptions(account);
        let has_room = known || !is_full;
        if has_room { Ok(filter) } else { Err(ReasonCode::QuotaExceeded) }
    }

    /// Adds a subscription for a client. If the client already has a subscription with the same
    /// filter, the new one replaces it.
    ///
    /// * Returns whether the client already had a subscription with this filter.
    fn insert(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        text: &str,
        subscribed: ClientSubscription,
    ) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        if !is_shared(text) {
            let (filter, before) = (&subscribed.filter, self.routes.filters());
            let since = self.routes.get(filter, stream).map_or(view.now.instant, |old| old.since);
            self.routes.insert(filter, stream, RouteOptions::of(&subscribed, since));
            if self.routes.filters() > before {
                self.relay.route_changed(view.now.instant, filter, true);
            }
        }
        client.subscriptions.insert(text.to_owned(), subscribed).is_some()
    }

    pub(crate) fn remove_route(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        filter: &TopicFilter,
    ) {
        let before = self.routes.filters();
        self.routes.remove(filter, stream);
        if self.routes.filters() < before {
            self.relay.route_changed(view.now.instant, filter, false);
        }
    }

    /// Restores one subscription from a client's persistent session.
    pub(crate) fn restore_subscription(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        wanted: &MqttSubscription,
    ) {
        if let Some(subscribed) = restored(wanted) {
            self.insert(view, stream, &wanted.filter, subscribed);
        }
    }
}

fn stored(text: &str, subscribed: &ClientSubscription) -> MqttSubscription {
    MqttSubscription {
        filter: text.to_owned(),
        qos: subscribed.options.qos.as_u8(),
        no_local: subscribed.options.no_local,
        retain_as_published: subscribed.options.retain_as_published,
        retain_handling: subscribed.options.retain_handling as u8,
        identifier: subscribed.identifier,
    }
}

/// Builds an in-memory subscription from a subscription stored in the replicated state. Returns
/// `None` if the subscription is no longer valid.
fn restored(wanted: &MqttSubscription) -> Option<ClientSubscription> {
    let retain_handling = match wanted.retain_handling {
        1 => RetainHandling::SendIfNew,
        2 => RetainHandling::DoNotSend,
        _ => RetainHandling::Send,
    };
    Some(ClientSubscription {
        filter: Subscription::parse(&wanted.filter).ok()?.filter,
        options: SubscribeOptions {
            qos: Qos::from_u8(wanted.qos)?,
            no_local: wanted.no_local,
            retain_as_published: wanted.retain_as_published,
            retain_handling,
        },
        identifier: wanted.identifier,
    })
}
