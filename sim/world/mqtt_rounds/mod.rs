//! Tests the MQTT broker by running the same client script again and again (invariant S19). The
//! test clients connect to all nodes, and do not use persistent sessions.
//!
//! One long-lived client (a *resident*) connects to each node and registers an MQTT will message.
//! These long-lived clients keep exchanging QoS 2 messages with each other, even during faults.
//! While no fault is active, short-lived clients test session takeover, shared subscriptions, and
//! whether new subscriptions reach the other nodes.

pub(super) mod client;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mqtt::{ClientConfig, MessageProperties, Qos, Version, Will};

use self::client::{PATIENCE, ScriptedClient};
use super::World;
use super::machine::PORT_MQTT;
use super::operator::Account;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::runtime::{locked, sleep_virtual};
use crate::sometimes;

/// Time that each long-lived MQTT client spends receiving messages in each test round.
const LISTENS: Duration = Duration::from_millis(100);
/// Time that the cluster is given to return to normal after a fault ends.
const CALM_AFTER: Duration = Duration::from_secs(8);

/// A long-lived MQTT client that stays connected to one node.
struct LongLivedClient {
    name: String,
    node: usize,
    client: ScriptedClient,
    /// Sequence number of the test round in which this client connected.
    since: usize,
}

struct Rounds {
    world: Arc<World>,
    account: Account,
    residents: Vec<LongLivedClient>,
    round: usize,
    calm_from: Duration,
}

/// Tests the MQTT broker in repeated rounds, until shortly before the scenario's `duration` has
/// elapsed. Some clients stay connected throughout the test, and the messages that they have
/// received are checked at the end.
pub(crate) async fn play(world: Arc<World>, account: Account) {
    let end = virtual_now() + world.scenario.duration.0.saturating_sub(PATIENCE);
    let mut rounds =
        Rounds { world, account, residents: Vec::new(), round: 0, calm_from: Duration::ZERO };
    // Wait until the newly created MQTT account has been replicated to all nodes.
    sleep_virtual(Duration::from_secs(1)).await;
    while virtual_now() < end {
        rounds.round += 1;
        if rounds.is_calm() {
            let faults = rounds.world.record.faults_begun();
            rounds.move_in().await;
            let tried = rounds.try_one().await;
            // A round that waits in vain can outlast a whole fault.
            if tried.is_err() && rounds.world.record.faults_begun() > faults {
                rounds.calm_from = virtual_now() + CALM_AFTER;
            }
            if let (Err(what), true) = (tried, rounds.is_calm()) {
                rounds.violate(format!("round {}: {what}", rounds.round));
            }
        }
        for LongLivedClient { name, client, .. } in &mut rounds.residents {
            client
                .publish("rounds/all", &format!("{name} {}", rounds.round), Qos::ExactlyOnce)
                .await;
        }
        for resident in &mut rounds.residents {
            resident.client.until(LISTENS, |_| false).await;
        }
        sleep_virtual(LISTENS).await;
    }
    if rounds.is_calm() {
        rounds.final_errors().await.into_iter().for_each(|text| rounds.violate(text));
        sometimes!(rounds.world.record, Mark::RoundsJudged, true);
    }
}

impl Rounds {
    fn violate(&self, text: String) {
        self.world.record.violate("S19", text);
    }

    fn is_calm(&mut self) -> bool {
        if !locked(&self.world.active).is_empty() {
            self.calm_from = virtual_now() + CALM_AFTER;
        }
        virtual_now() >= self.calm_from
    }

    /// Connects an MQTT client to a node. `node` is an index into the list of nodes, and wraps
    /// around if it is too large.
    ///
    /// * `will`: the topic of the client's will message. The will's payload is the client's name.
    async fn connect(&self, node: usize, name: &str, will: Option<&str>) -> Option<ScriptedClient> {
        let version = if self.round.is_multiple_of(2) { Version::V5 } else { Version::V311 };
        let mut config =
            ClientConfig::new(version, name).account(&self.account.user, &self.account.password);
        config.connect.keep_alive_secs = 0;
        config.connect.will = will.and_then(|topic| topic.parse().ok()).map(|topic| Will {
            topic,
            payload: name.to_owned().into(),
            qos: Qos::AtLeastOnce,
            retain: false,
            delay_secs: 0,
            properties: MessageProperties::default(),
        });
        let machines = &self.world.machines;
        ScriptedClient::connect(machines[node % machines.len()].socket(PORT_MQTT), config).await
    }

    /// Connects a new long-lived client to each node that does not currently have one.
    async fn move_in(&mut self) {
        for node in 0..self.world.machines.len() {
            let name = format!("resident{}", self.residents.len());
            if !self.residents.iter().any(|one| one.node == node && !one.client.is_closed)
                && let Some(mut client) = self.connect(node, &name, Some("rounds/all")).await
            {
                client.subscribe("rounds/all").await;
                self.residents.push(LongLivedClient { name, node, client, since: self.round });
            }
        }
    }

    async fn try_one(&self) -> Result<(), &'static str> {
        let (node, topic) = (self.round / 3, format!("rounds/{}", self.round));
        let (held, what) = match self.round % 3 {
            0 => {
                (self.new_route(node, &topic).await, "a message directly after a SUBACK is missing")
            }
            1 => (
                self.take_over(node, &topic).await,
                "a take-over has not ended the old connection with one will",
            ),
            _ => (self.share(node, &topic).await, "a group has not got each message once"),
        };
        if held == Some(true) { Ok(()) } else { Err(what) }
    }

    async fn new_route(&self, node: usize, topic: &str) -> Option<bool> {
        let mut reader = self.connect(node, "reader", None).await?;
        let mut writer = self.connect(node + 1, "writer", None).await?;
        for number in 0..5 {
            let topic = format!("{topic}/{number}");
            reader.subscribe(&topic).await?;
            writer.publish(&topic, &topic, Qos::AtMostOnce).await?;
        }
        Some(reader.until(PATIENCE, |client| client.received.len() == 5).await)
    }

    /// Tests session takeover: a client with a will reconnects through a different node, and then
    /// drops the new connection. A subscriber must receive exactly two will messages: one for the
    /// connection that was taken over, and one for the dropped connection.
    async fn take_over(&self, node: usize, topic: &str) -> Option<bool> {
        let mut watcher = self.connect(node + 2, "watcher", None).await?;
        watcher.subscribe(topic).await?;
        let mut plain = self.connect(node + 2, "mover", None).await?;
        let mut old = self.connect(node, "mover", Some(topic)).await?;
        let new = self.connect(node + 1, "mover", Some(topic)).await?;
        for ended in [&mut plain, &mut old] {
            ended.until(PATIENCE, |client| client.is_closed).await.then_some(())?;
        }
        drop(new);
        watcher.until(PATIENCE, |client| client.received.len() >= 2).await;
        watcher.until(LISTENS, |_| false).await;
        Some(watcher.received.len() == 2)
    }

    /// Tests a shared subscription with two subscribers, one of which disconnects without reading
    /// any message. The subscriber that stays connected must receive every message exactly once.
    async fn share(&self, node: usize, topic: &str) -> Option<bool> {
        let mut stays = self.connect(node, "stays", None).await?;
        let mut goes = self.connect(node + 1, "goes", None).await?;
        let mut writer = self.connect(node + 2, "writer", None).await?;
        for member in [&mut stays, &mut goes] {
            member.subscribe(&format!("$share/group/{topic}")).await?;
        }
        let texts = ["a", "b", "c", "d"];
        for text in texts {
            writer.publish(topic, text, Qos::AtLeastOnce).await?;
        }
        drop(goes);
        stays.until(PATIENCE, |client| client.received.len() >= texts.len()).await;
        Some(texts.iter().all(|text| stays.times(text) == 1))
    }

    /// Returns the errors of all long-lived clients. The messages of the last round may still be
    /// on their way, for example behind a slow fsync, so the clients read on for up to
    /// [`PATIENCE`] while one is missing.
    async fn final_errors(&mut self) -> Vec<String> {
        let end = virtual_now() + PATIENCE;
        loop {
            let errors: Vec<_> = self.residents.iter().filter_map(|one| self.judge(one)).collect();
            if errors.is_empty() || virtual_now() >= end {
                return errors;
            }
            for resident in &mut self.residents {
                resident.client.until(LISTENS, |_| false).await;
            }
            // A closed connection takes no time to read.
            sleep_virtual(LISTENS).await;
        }
    }

    /// Checks the messages that a long-lived client has received, and describes the first error
    /// found, if any.
    fn judge(
        &self,
        LongLivedClient { name, client, since, .. }: &LongLivedClient,
    ) -> Option<String> {
        let mut newest = BTreeMap::new();
        for (sender, round) in client.received.iter().filter_map(|text| numbered(text)) {
            if newest.insert(sender, round) >= Some(round) {
                return Some(format!("{name} got message {round} of {sender} twice or too late"));
            }
        }
        for other in self.residents.iter().filter(|_| !client.is_closed) {
            let is_due = |text: &&String| numbered(text).is_some_and(|(_, round)| round >= *since);
            let mut due = other.client.acknowledged.iter().filter(is_due).peekable();
            let (wills, has_met) = (client.times(&other.name), due.peek().is_some());
            if has_met && wills != usize::from(other.client.is_closed) {
                return Some(format!("{name} got the will of {} {wills} times", other.name));
            }
            if let Some(text) = due.find(|text| client.times(text) == 0) {
                return Some(format!("{name} has not got `{text}`, which was acknowledged"));
            }
        }
        None
    }
}

/// Parses the payload of a test message into the sender's name and the number of the test round.
fn numbered(text: &str) -> Option<(&str, usize)> {
    let (sender, round) = text.split_once(' ')?;
    Some((sender, round.parse().ok()?))
}
