//! Publishes broker statistics under `$SYS`, using the topic names that monitoring tools expect.
//!
//! Sources: the manual page mosquitto(8), section "Broker status"; the page "System Topic" of
//! EMQX's documentation.

use std::sync::Arc;

use clock::{Duration, Instant};
use mqtt::Qos;

use super::deliver::Source;
use super::message::Message;
use super::{Broker, BrokerView};

/// Interval at which the broker publishes its `$SYS` statistics.
const EVERY: Duration = Duration::from_secs(10);
/// Maximum time that a new `$SYS` subscriber waits for the local node's statistics.
const SOON: Duration = Duration::from_millis(500);

/// Message counters since the node booted.
#[derive(Debug, Default)]
pub(super) struct SysStats {
    pub(super) received: u64,
    pub(super) sent: u64,
    pub(super) dropped: u64,
    next: Option<Instant>,
}

impl SysStats {
    pub(super) fn due(&self) -> Instant {
        self.next.unwrap_or(Instant::ZERO + EVERY)
    }

    /// Schedules the next `$SYS` statistics update earlier, so that a new subscriber does not have
    /// to wait long.
    pub(super) fn hurry(&mut self, now: Instant) {
        self.next = Some(self.due().min(now + SOON));
    }
}

impl Broker {
    /// Adds messages that the cluster dropped from persistent sessions to the `$SYS` statistics.
    pub const fn count_dropped(&mut self, messages: u64) {
        self.stats.dropped += messages;
    }

    /// Publishes the broker's `$SYS` statistics if an update is due. Messages under
    /// `$SYS/broker/..` are delivered only to this node's clients. Messages under
    /// `$SYS/brokers/NODE/..` are delivered to clients on all nodes.
    pub(super) fn publish_stats(&mut self, view: BrokerView<'_>) {
        if self.stats.due() > view.now.instant {
            return;
        }
        self.stats.next = Some(view.now.instant + EVERY);
        let Some(own) = view.state.member(self.config.node).filter(|_| self.serving) else {
            return;
        };
        let SysStats { received, sent, dropped, .. } = self.stats;
        let (uptime, version) = (view.now.instant.since(Instant::ZERO), env!("CARGO_PKG_VERSION"));
        let retained = view.state.retained_count();
        let names: Vec<&str> =
            view.state.live_members().map(|(_, one)| &*one.identity.name).collect();
        let message = |topic: String, value: String| {
            let message = Message::from_server(&topic, value.into_bytes())?;
            Some(Arc::new(Message { qos: Qos::AtMostOnce, ..message }))
        };
        let subscriptions: usize = self.clients.values().map(|one| one.subscriptions.len()).sum();
        let mut local = vec![message("$SYS/brokers".to_owned(), names.join(","))];
        for (of_mosquitto, of_emqx, value) in [
            ("version", "version", format!("tern version {version}")),
            ("uptime", "uptime", format!("{} seconds", uptime.as_secs())),
            ("clients/connected", "stats/connections/count", self.names.len().to_string()),
            ("subscriptions/count", "stats/subscriptions/count", subscriptions.to_string()),
            ("retained messages/count", "stats/retained/count", retained.to_string()),
            ("publish/messages/received", "metrics/messages/received", received.to_string()),
            ("publish/messages/sent", "metrics/messages/sent", sent.to_string()),
            ("publish/messages/dropped", "metrics/messages/dropped", dropped.to_string()),
        ] {
            local.push(message(format!("$SYS/broker/{of_mosquitto}"), value.clone()));
            if let Some(one) =
                message(format!("$SYS/brokers/{}/{of_emqx}", own.identity.name), value)
            {
                self.deliver_everywhere(view, &one);
            }
        }
        local.iter().flatten().for_each(|one| self.deliver(view, one, Source::Notice));
    }
}
