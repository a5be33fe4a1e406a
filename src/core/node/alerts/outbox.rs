//! Decides when one channel of the operator, or the mail of one tenant, sends, and what.
//!
//! Each notification has all changes that were not sent yet. So what the limit or a failing server
//! holds back goes out later as one digest. The limit is a token bucket.
//!
//! The leader sends first and records that in the log afterwards. If it dies in between, the next
//! leader sends the changes again: an alert that comes twice is better than one that never comes.

use clock::{Duration, Instant};
use planted_bugs::Bug;
use store::alerts::{AlertChannel, AlertDelivery};
use store::{Command, Id, State};

use super::{Notification, Settings, View};

/// How long one try to send a notification may take.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a new leader waits for the former one to finish a try and to record it.
const TAKE_OVER_AFTER: Duration = Duration::from_secs(20);
/// The pause after a failed try. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// Maximum number of characters that are kept of a server's error.
const ERROR_MAX: usize = 300;

/// Whom an [`Outbox`] tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// The receivers of a channel in the settings, who get all alerts.
    Operator(AlertChannel),
    /// The e-mail recipients of a tenant, who get its alerts.
    Tenant(Id),
}

impl Audience {
    /// Returns the channel that reaches it.
    pub const fn channel(self) -> AlertChannel {
        match self {
            Self::Operator(channel) => channel,
            Self::Tenant(_) => AlertChannel::Mail,
        }
    }

    fn delivery(self, state: &State) -> AlertDelivery {
        match self {
            Self::Operator(channel) => state.alert_delivery(channel),
            Self::Tenant(tenant) => state.tenant_delivery(tenant).delivery,
        }
    }
}

/// A notification, and the changes that it stands for.
#[derive(Clone, Debug)]
pub struct Batch {
    /// What to send.
    pub notification: Notification,
    /// The number of its last change of the cluster's alerts, if it has any.
    cluster: Option<u64>,
    /// The same for the node's own alerts.
    own: u64,
}

/// The result of a try that need not be repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sent {
    /// Which recipients have not got it, and why; empty if all have.
    pub refusals: String,
}

/// The state of one audience on one node.
#[derive(Debug)]
pub struct Outbox {
    audience: Audience,
    burst: u32,
    interval: Duration,
    /// When the bucket will be full again.
    full_at: Instant,
    retry_at: Instant,
    retry_after: Duration,
    leads_since: Option<Instant>,
    own_sent: u64,
    /// What this node has done last for the cluster, until the log has it.
    unrecorded: Option<AlertDelivery>,
}

impl Outbox {
    /// Creates the outbox of an audience, with a full bucket.
    pub const fn new(audience: Audience, settings: &Settings) -> Self {
        Self {
            audience,
            burst: settings.burst,
            interval: settings.interval,
            full_at: Instant::ZERO,
            retry_at: Instant::ZERO,
            retry_after: RETRY_MIN,
            leads_since: None,
            own_sent: 0,
            unrecorded: None,
        }
    }

    /// Returns whom it tells.
    pub const fn audience(&self) -> Audience {
        self.audience
    }

    /// Returns what to send now. Give its result to [`Self::handle_result`] before the next call.
    pub fn poll_batch(&mut self, view: &View) -> Option<Batch> {
        let now = view.now.instant;
        self.leads_since = view.leads().then(|| self.leads_since.unwrap_or(now));
        let spent = self.full_at.since(now);
        if now < self.retry_at || spent > self.interval.saturating_mul(self.burst.saturating_sub(1))
        {
            return None;
        }
        let is_alone = view.state.live_members().count() == 1;
        let is_sender = |since| is_alone || now.since(since) >= TAKE_OVER_AFTER;
        let is_sender = self.leads_since.is_some_and(is_sender);
        match self.audience {
            Audience::Operator(_) => self.batch_for_operator(view, is_sender),
            Audience::Tenant(tenant) if is_sender => self.batch_for_tenant(view, tenant),
            Audience::Tenant(_) => None,
        }
    }

    fn batch_for_tenant(&self, view: &View, tenant: Id) -> Option<Batch> {
        let stored = Some(view.state.tenant_delivery(tenant)).filter(|it| it.waiting > 0)?;
        let (alerts, sent) = (view.state.alerts(), self.delivery(view).sent);
        let changes: Vec<_> = alerts.changes_of(tenant, sent).collect();
        // Until the log has the last mail, its count includes the changes of that mail.
        let waiting = if sent == stored.delivery.sent { stored.waiting } else { 0 };
        let lost = waiting.saturating_sub(changes.len() as u64);
        let last = changes.last().map(|(number, _)| *number);
        let last = last.or_else(|| (lost > 0).then(|| alerts.last_change()))?;
        let id = format!("{}.{tenant}.{}-{last}", view.state.cluster()?.id, sent + 1);
        let changes = changes.into_iter().map(|(_, change)| change).collect();
        let to = view.state.alert_recipients(tenant).to_vec();
        let notification = Notification { to, ..Notification::of(view, id, changes, lost) };
        Some(Batch { notification, cluster: Some(last), own: 0 })
    }

    fn batch_for_operator(&self, view: &View, is_sender: bool) -> Option<Batch> {
        let (alerts, sent) = (view.state.alerts(), self.delivery(view).sent);
        let last = alerts.last_change();
        let cluster = (last > sent && is_sender).then_some(last);
        let own = view.own.last_change();
        let mut id = view.state.cluster().map(|one| one.id.to_string()).unwrap_or_default();
        let (mut changes, mut waiting) = (Vec::new(), 0);
        if cluster.is_some() {
            changes.extend(alerts.changes_after(sent).map(|(_, change)| change));
            (id, waiting) = (format!("{id}.{}-{last}", sent + 1), last - sent);
        }
        if own > self.own_sent {
            changes.extend(view.own.changes_after(self.own_sent).map(|(_, change)| change));
            waiting += own - self.own_sent;
            // These numbers begin anew with each boot.
            let since = changes.last().map_or(0, |change| change.alert.since.unix_micros());
            id = format!("{id}.{}-{since}-{own}", view.node.0);
        }
        let lost = waiting - changes.len() as u64;
        let notification = (waiting > 0).then(|| Notification::of(view, id, changes, lost))?;
        Some(Batch { notification, cluster, own })
    }

    /// Takes the result of sending a batch. `view` is one from after the try.
    pub fn handle_result(&mut self, view: &View, batch: &Batch, result: Result<Sent, String>) {
        let now = view.now.instant;
        let delivery = match result {
            Ok(Sent { refusals }) => {
                self.full_at = self.full_at.max(now) + self.interval;
                (self.own_sent, self.retry_after) = (batch.own, RETRY_MIN);
                let sent_at = Some(view.now.wall);
                let error = refusals.chars().take(ERROR_MAX).collect();
                batch.cluster.map(|sent| AlertDelivery { sent, sent_at, error })
            }
            Err(error) => {
                self.retry_at = now + self.retry_after;
                self.retry_after = (self.retry_after * 2).min(RETRY_MAX);
                let error = error.chars().take(ERROR_MAX).collect();
                batch.cluster.map(|_| AlertDelivery { error, ..self.delivery(view) })
            }
        };
        if delivery.is_some() {
            self.unrecorded = delivery;
        }
    }

    /// Returns what the log must still be told. A former leader tells it, too.
    pub fn poll_record(&mut self, view: &View) -> Option<Command> {
        let stored = self.audience.delivery(&view.state);
        self.unrecorded.take_if(|own| {
            own.sent < stored.sent || (own.sent == stored.sent && own.error == stored.error)
        });
        let records = view.leader.is_some() && !planted_bugs::planted(Bug::MailUnrecorded);
        let delivery = self.unrecorded.clone().filter(|_| records)?;
        Some(match self.audience {
            Audience::Operator(channel) => Command::RecordAlertDelivery(channel, delivery),
            Audience::Tenant(tenant) => Command::RecordTenantDelivery(tenant, delivery),
        })
    }

    /// Returns how far the channel has come, by the log or by what this node knows better.
    fn delivery(&self, view: &View) -> AlertDelivery {
        let stored = self.audience.delivery(&view.state);
        self.unrecorded.clone().filter(|own| own.sent > stored.sent).unwrap_or(stored)
    }
}
