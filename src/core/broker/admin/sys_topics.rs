//! Publishes broker statistics under `$SYS`, using the topic names that monitoring tools expect.
//!
//! Sources: the manual page mosquitto(8), section "Broker status"; the page "System Topic" of
//! EMQX's documentation.

use std::sync::Arc;

use clock::{Duration, Instant};
use mqtt::Qos;

use crate::delivery::deliver::Source;
use crate::message::Message;
use crate::{Broker, BrokerView};

/// Interval at which the broker publishes its `$SYS` statistics.
const EVERY: Duration = Duration::from_secs(10);
/// Maximum time that a new `$SYS` subscriber waits for the local node's statistics.
const SOON: Duration = Duration::from_millis(500);

/// Message counters since the node booted.
#[derive(Debug, Default)]
pub(crate) struct SysStats {
    received: u64,
    sent: u64,
    dropped: u64,
    /// Number of QoS 0 messages dropped because a client was not reading from its connection.
    unread: u64,
    /// Number of QoS 1 and 2 messages dropped because a client's queue was full.
    overflowed: u64,
    next: Option<Instant>,
}

impl SysStats {
    pub(crate) fn due(&self) -> Instant {
        self.next.unwrap_or(Instant::ZERO + EVERY)
    }

    /// Schedules the next `$SYS` statistics update earlier, so that a new subscriber does not have
    /// to wait long.
    pub(crate) fn hurry(&mut self, now: Instant) {
        self.next = Some(self.due().min(now + SOON));
    }

    /// Returns whether an update is due, and schedules the next one if so.
    fn begin_update(&mut self, now: Instant) -> bool {
        let is_due = self.due() <= now;
        if is_due {
            self.next = Some(now + EVERY);
        }
        is_due
    }

    /// Returns Mosquitto's topic, EMQX's topic and the value of each counter.
    fn counters(&self) -> [(&'static str, &'static str, String); 3] {
        [
            ("publish/messages/received", "metrics/messages/received", self.received.to_string()),
            ("publish/messages/sent", "metrics/messages/sent", self.sent.to_string()),
            ("publish/messages/dropped", "metrics/messages/dropped", self.dropped.to_string()),
        ]
    }

    pub(crate) fn count_received(&mut self) {
        self.received += 1;
    }

    pub(crate) fn count_sent(&mut self, messages: u64) {
        self.sent += messages;
    }

    const fn count_dropped(&mut self, messages: u64) {
        self.dropped += messages;
    }

    /// Counts the messages that a slow client has lost. `unread` of them had QoS 0.
    pub(crate) fn count_too_slow(&mut self, dropped: u64, unread: u64) {
        self.dropped += dropped;
        self.unread += unread;
        self.overflowed += dropped - unread;
    }

    pub(crate) fn sent_or_dropped(&self) -> u64 {
        self.sent + self.dropped
    }

    pub(crate) fn take_unread(&mut self) -> u64 {
        core::mem::take(&mut self.unread)
    }

    pub(crate) fn take_overflowed(&mut self) -> u64 {
        core::mem::take(&mut self.overflowed)
    }
}

impl Broker {
    /// Adds messages that the cluster dropped from persistent sessions to the `$SYS` statistics.
    pub const fn count_dropped(&mut self, messages: u64) {
        self.stats.count_dropped(messages);
    }

    /// Publishes the broker's `$SYS` statistics if an update is due. Messages under
    /// `$SYS/broker/..` are delivered only to this node's clients. Messages under
    /// `$SYS/brokers/NODE/..` are delivered to clients on all nodes.
    pub(crate) fn publish_stats(&mut self, view: BrokerView<'_>) {
        if !self.stats.begin_update(view.now.instant) {
            return;
        }
        let Some(own) = view.state.member(self.config.node).filter(|_| self.serving) else {
            return;
        };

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
        let gauges = [
            ("version", "version", format!("tern version {version}")),
            ("uptime", "uptime", format!("{} seconds", uptime.as_secs())),
            ("clients/connected", "stats/connections/count", self.names.len().to_string()),
            ("subscriptions/count", "stats/subscriptions/count", subscriptions.to_string()),
            ("retained messages/count", "stats/retained/count", retained.to_string()),
        ];
        for (of_mosquitto, of_emqx, value) in gauges.into_iter().chain(self.stats.counters()) {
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
