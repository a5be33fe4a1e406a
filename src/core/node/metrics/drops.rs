//! Accounts for the data that this node or its cluster drops. Each reason is counted in
//! `tern_dropped_total`, logged, and listed in the node's description for `tern doctor`.

use std::collections::BTreeMap;

use broker::Incident;
use clock::{Duration, GpsTime, Instant, Now, WallTime};
use lorawan::Uplink;
use mac::transition::gap_of;
use mac::{FrameOutcome, FrameReport, UplinkError};
use reports::metrics::catalog;
use reports::{DropInfo, Metric, WatchLine};
use store::{Dropped, Event};

use crate::context::{Advance, Context, Phase};
use crate::frames::notices;
use crate::live_view;

/// Drops of one reason are logged again only after they have paused for this long.
const LOG_AGAIN_AFTER: Duration = Duration::from_secs(3_600);

/// A node counts as overloaded for this long after it has let frames wait.
const OVERLOADED_FOR: Duration = Duration::from_secs(10);

/// For so long a member reports a frame that it has dropped, so that it becomes an alert.
const LOSS_REPORTED_FOR: Duration = Duration::from_secs(600);

/// A frame that its gateway has heard longer ago is from a backlog.
const LIVE_WITHIN: Duration = Duration::from_secs(20);

/// The reasons that raise the alert `frames_dropped`, the worst first.
const LOST_FRAMES: [DropReason; 6] = [
    DropReason::UplinkBufferFull,
    DropReason::JoinBufferFull,
    DropReason::DatagramNotReceived,
    DropReason::UplinkTooOld,
    DropReason::UplinkFCnt,
    DropReason::UplinkUnchecked,
];

/// The same for `data_dropped`. It leaves out what a user has caused and was told of.
const LOST_DATA: [DropReason; 10] = [
    DropReason::EventDamaged,
    DropReason::EventNotDelivered,
    DropReason::SessionQueueFull,
    DropReason::SessionExpired,
    DropReason::EventNotFound,
    DropReason::SlowReader,
    DropReason::MessageNotForwarded,
    DropReason::RetainedFull,
    DropReason::DatagramNotSent,
    DropReason::HistoryOverload,
];

/// Why data was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DropReason {
    UplinkBufferFull,
    UplinkDeviceGone,
    UplinkTooOld,
    UplinkFCnt,
    UplinkUnchecked,
    JoinBufferFull,
    DownlinkDiscarded,
    MulticastMissed,
    MulticastFCntForgotten,
    DatagramNotReceived,
    DatagramNotSent,
    SessionQueueFull,
    SessionExpired,
    RetainedFull,
    WillNotStored,
    MessageNotAllowed,
    MessageRefused,
    MessageNotForwarded,
    SlowReader,
    EventNotFound,
    EventNotDelivered,
    EventDamaged,
    DamagedCopy,
    HistoryFrameLimit,
    HistoryOverload,
    AuditRecord,
}

impl DropReason {
    /// Returns the metric's label, what was dropped, and the remedy.
    const fn describe(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::UplinkBufferFull => (
                "uplink_buffer_full",
                "frames for which the inbox had no room",
                "free some disk space, or raise storage.hold; `tern watch` shows who sends them",
            ),
            Self::UplinkDeviceGone => (
                "uplink_device_gone",
                "uplinks whose device or session was deleted or disabled before their commit",
                "delete a device only when `tern cluster status` shows no waiting frames",
            ),
            Self::UplinkTooOld => (
                "uplink_too_old",
                "uplinks of a backlog that were too old to be told from recordings",
                "allow more with `tern cluster set --late-max 90d`, or check the gateway's clock",
            ),
            Self::UplinkFCnt => (
                "uplink_f_cnt",
                "uplinks of known devices whose frame counter did not fit their session",
                "`tern watch` names the device and the remedy",
            ),
            Self::UplinkUnchecked => (
                "uplink_unchecked",
                "uplinks of a shared DevAddr that were not checked after too many with a wrong MIC",
                "`tern watch` names the gateway; give the devices more addresses",
            ),
            Self::JoinBufferFull => (
                "join_buffer_full",
                "join-requests that came while too many joins waited for a quorum",
                "bring the majority back",
            ),
            Self::DownlinkDiscarded => (
                "downlink_discarded",
                "queued downlinks that ended in a `log` event",
                "read these events for the cause, and queue the downlinks again",
            ),
            Self::MulticastMissed => (
                "multicast_missed",
                "multicast downlinks that did not go out to all members",
                "`tern multicast status` names the cause and the members",
            ),
            Self::MulticastFCntForgotten => (
                "multicast_f_cnt_forgotten",
                "frame counters of deleted multicast groups for which there was no room",
                "give each new group new keys",
            ),
            Self::DatagramNotReceived => (
                "datagram_not_received",
                "datagrams of gateways that the kernel dropped before the node could read them",
                "raise net.core.rmem_max to 4 MiB, and look for stalls of the machine",
            ),
            Self::DatagramNotSent => (
                "datagram_not_sent",
                "datagrams to gateways that the operating system did not take",
                "check this machine's routes, firewall and net.core.wmem_max",
            ),
            Self::SessionQueueFull => (
                "session_queue_full",
                "messages beyond the bound of a persistent MQTT session",
                "let the client connect and read, or end its session",
            ),
            Self::SessionExpired => (
                "session_expired",
                "messages that waited for an MQTT session when it expired",
                "let the client return sooner, or give it a longer session expiry",
            ),
            Self::RetainedFull => (
                "retained_full",
                "MQTT messages that the cluster had no room to retain",
                "clear retained messages, or raise their limit with `tern cluster set`",
            ),
            Self::EventNotDelivered => (
                "event_not_delivered",
                "events that left the event log before an integration had read them",
                "keep more, as with `tern cluster set --max-event-bytes 8GiB --max-event-age 30d`",
            ),
            Self::EventDamaged => (
                "event_damaged",
                "events that the disk has damaged, and that no other member had",
                "check or replace the disk; a cluster repairs such events from its other nodes",
            ),
            Self::DamagedCopy => (
                "damaged_copy",
                "damaged copies of events, which were replaced from another member",
                "nothing is lost; check this machine's disk and memory",
            ),
            Self::AuditRecord => (
                "audit_record",
                "records of the audit log that could not be stored or delivered in time",
                "mend the audit log's target, or the history",
            ),
            Self::WillNotStored => (
                "will_not_stored",
                "wills beyond the cluster's bound, which only their client's node knows",
                "use fewer or shorter wills",
            ),
            Self::MessageNotAllowed => (
                "message_not_allowed",
                "MQTT messages that their account may not publish",
                "correct the client's topic or the account's rules; `tern watch` names both",
            ),
            Self::MessageRefused => (
                "message_refused",
                "MQTT messages and downlink commands that were invalid or found no room",
                "`tern watch` says why; a client of MQTT 3.1.1 is not told",
            ),
            Self::MessageNotForwarded => (
                "message_not_forwarded",
                "MQTT messages that could not be forwarded to another node",
                "check the links between the nodes; persistent sessions lose nothing this way",
            ),
            Self::SlowReader => (
                "slow_reader",
                "MQTT messages for clients that read too slowly",
                "give the client a persistent session and QoS 1, or narrow its filters",
            ),
            Self::EventNotFound => (
                "event_not_found",
                "events that left the event log before an MQTT session read them",
                "let the client return within the time that events are kept",
            ),
            Self::HistoryFrameLimit => (
                "history_frame_limit",
                "records of refused or buffered frames, beyond what the history stores a second",
                "`tern watch` shows these frames; the graphs of gateways still count them",
            ),
            Self::HistoryOverload => (
                "history_overload",
                "traces and counts that came faster than the history could store them",
                "give the node a faster disk, or hold fewer tables there with `tern db set-copy`",
            ),
        }
    }
}

#[derive(Debug)]
struct DropCount {
    count: u64,
    last: (Instant, WallTime),
    subject: String,
}

/// The drops since the node started, by reason.
#[derive(Debug, Default)]
pub(crate) struct Drops {
    by_reason: BTreeMap<DropReason, DropCount>,
    /// When frames last had to wait because the node had no time.
    gateways_waited_at: Option<Instant>,
}

impl Drops {
    /// Counts drops.
    ///
    /// * `subject`: the device, session or topic that is affected; empty if it is not known.
    pub(crate) fn add(&mut self, now: Now, reason: DropReason, count: u64, subject: &str) {
        if count == 0 {
            return;
        }
        let known = self.by_reason.get(&reason);
        if known.is_none_or(|tally| now.instant.since(tally.last.0) >= LOG_AGAIN_AFTER) {
            let (label, what, advice) = reason.describe();
            tracing::warn!(reason = label, subject = ?subject, "dropped: {what}; {advice}");
        }
        let count = known.map_or(0, |tally| tally.count).saturating_add(count);
        let (last, subject) = ((now.instant, now.wall), subject.to_owned());
        self.by_reason.insert(reason, DropCount { count, last, subject });
    }

    pub(crate) fn count(&self, reason: DropReason) -> u64 {
        self.by_reason.get(&reason).map_or(0, |tally| tally.count)
    }

    pub(crate) fn is_overloaded(&self, now: Instant) -> bool {
        self.gateways_waited_at.is_some_and(|at| now.since(at) < OVERLOADED_FOR)
    }

    pub(crate) fn note_gateways_wait(&mut self, now: Instant) {
        if !self.is_overloaded(now) {
            tracing::warn!("overloaded: frames of gateways have to wait");
        }
        self.gateways_waited_at = Some(now);
    }

    /// Says which frames were dropped lately; empty if none were.
    pub(crate) fn recent_loss(&self, now: Instant) -> String {
        self.describe_first(now, &LOST_FRAMES)
    }

    /// The same for other data.
    pub(crate) fn recent_drops(&self, now: Instant) -> String {
        self.describe_first(now, &LOST_DATA)
    }

    fn describe_first(&self, now: Instant, reasons: &[DropReason]) -> String {
        let of = |reason: &DropReason| {
            let drops =
                self.by_reason.get(reason).filter(|it| now.since(it.last.0) < LOSS_REPORTED_FOR)?;
            let (_, what, advice) = reason.describe();
            Some(format!("It has dropped {what}, {} since its start: {advice}.", drops.count))
        };
        reasons.iter().find_map(of).unwrap_or_default()
    }

    pub(crate) fn list(&self) -> Vec<DropInfo> {
        let info = |(reason, tally): (&DropReason, &DropCount)| {
            let (label, what, advice) = reason.describe();
            DropInfo {
                reason: label.to_owned(),
                description: what.to_owned(),
                count: tally.count,
                last_at: Some(tally.last.1),
                subject: tally.subject.clone(),
                advice: advice.to_owned(),
            }
        };
        self.by_reason.iter().map(info).collect()
    }

    pub(crate) fn metric(&self) -> Metric {
        catalog::DROPPED.export(self.list().into_iter().map(|one| ([one.reason], one.count)))
    }
}

/// Counts what a log entry has dropped. A starting node replays entries that it has counted
/// before.
pub(crate) fn follow(cx: &mut Context, now: Now, advance: Advance<'_>) {
    let Advance::Entry { applied, .. } = advance else { return };
    if cx.phase == Phase::Starting {
        return;
    }
    for dropped in &applied.dropped {
        let (reason, count, subject) = match dropped {
            Dropped::QueueFull { client_id, messages } => {
                (DropReason::SessionQueueFull, *messages, client_id)
            }
            Dropped::SessionExpired { client_id, messages } => {
                (DropReason::SessionExpired, *messages, client_id)
            }
            Dropped::Unread { integration, events } => {
                (DropReason::EventNotDelivered, *events, integration)
            }
            Dropped::MulticastItem { group } => (DropReason::MulticastMissed, 1, group),
            Dropped::MulticastFCnt => {
                (DropReason::MulticastFCntForgotten, 1, &"a deleted group".to_owned())
            }
            Dropped::AuditRecord => (DropReason::AuditRecord, 1, &String::new()),
            Dropped::NotRetained { topic } => (DropReason::RetainedFull, 1, topic),
            Dropped::Will { client_id } => (DropReason::WillNotStored, 1, client_id),
        };
        cx.metrics.drops.add(now, reason, count, subject);
        if matches!(reason, DropReason::SessionQueueFull | DropReason::SessionExpired) {
            cx.broker.count_dropped(count);
        }
    }
    for record in &applied.events {
        if let Event::Log { context, .. } = &record.event
            && context.contains_key("queue_item_id")
        {
            let device = record.device.dev_eui.to_string();
            cx.metrics.drops.add(now, DropReason::DownlinkDiscarded, 1, &device);
        }
    }
}

/// Counts a refused frame as dropped, if its reading may be lost.
pub(crate) fn count_refused_uplink(cx: &mut Context, now: Now, rx: &Uplink, error: &UplinkError) {
    if matches!(error, UplinkError::MicBudget { .. }) {
        cx.metrics.drops.add(now, DropReason::UplinkUnchecked, 1, &rx.gateway.to_string());
    }
    if let UplinkError::FCntGap { dev_eui, .. } = error {
        cx.metrics.drops.add(now, DropReason::UplinkFCnt, 1, &dev_eui.to_string());
    }
    let UplinkError::FCntTooLow { dev_eui, f_cnt, last } = *error else { return };
    let late_max = Duration::from_secs(cx.state.late_max_s().into());
    if late_max.is_zero() {
        return;
    }
    let heard = rx.gps_time.map(GpsTime::to_wall).or(rx.gateway_time);
    let age = heard.map_or(Duration::ZERO, |heard| now.wall.since(heard));
    let is_too_deep =
        last.saturating_sub(f_cnt) > cx.state.gap_horizon().depth() && age > LIVE_WITHIN;
    let session = cx.state.device(dev_eui).and_then(|device| device.sessions.current());
    let was_skipped =
        session.is_some_and(|session| gap_of(session.gaps.as_deref(), f_cnt).is_some());
    if age > late_max || is_too_deep {
        cx.metrics.drops.add(now, DropReason::UplinkTooOld, 1, &dev_eui.to_string());
    } else if was_skipped {
        cx.metrics.drops.add(now, DropReason::UplinkFCnt, 1, &dev_eui.to_string());
    }
}

/// Counts a verified uplink that does not become an event, if the verdict reports one.
pub(crate) fn count_dropped_uplink(cx: &mut Context, now: Now, verdict: &FrameReport) {
    let reason =
        if matches!(verdict.outcome, FrameOutcome::Refused(UplinkError::JoinBufferFull { .. })) {
            DropReason::JoinBufferFull
        } else if matches!(verdict.outcome, FrameOutcome::Refused(UplinkError::Gone { .. })) {
            // A restart of the device ends its session, too, and no operator knows of that.
            let may_restart = cx.state.device(verdict.dev_eui).is_some_and(|device| {
                device.skip_f_cnt_check
                    && device.sessions.current().is_some()
                    && !device.is_disabled
            });
            if may_restart { DropReason::UplinkFCnt } else { DropReason::UplinkDeviceGone }
        } else if matches!(verdict.outcome, FrameOutcome::Refused(UplinkError::FCntGap { .. })) {
            DropReason::UplinkFCnt
        } else {
            return;
        };
    cx.metrics.drops.add(now, reason, 1, &verdict.dev_eui.to_string());
}

/// Counts what the broker has dropped or refused since the last call, and returns the lines
/// for the live view.
pub(crate) fn count_broker_drops(cx: &mut Context, now: Now) -> Vec<WatchLine> {
    for (label, reason, count) in [
        ("not_forwarded", DropReason::MessageNotForwarded, cx.broker.take_unforwarded()),
        ("slow_reader_qos0", DropReason::SlowReader, cx.broker.take_unread()),
        ("slow_reader_queue", DropReason::SlowReader, cx.broker.take_overflowed()),
        ("event_not_found", DropReason::EventNotFound, cx.broker.take_events_missed()),
    ] {
        cx.metrics.mqtt_refused.add(label, count);
        cx.metrics.drops.add(now, reason, count, "");
    }
    let mut lines = Vec::new();
    for note in cx.broker.take_incidents() {
        cx.metrics.count_incident(&note);
        cx.note_incident(now, &note);
        if let Incident::Unlogged(refused) = &note {
            notices::publish(cx, now, refused);
        }
        if let Incident::NotAllowed { name, .. } = &note {
            cx.metrics.drops.add(now, DropReason::MessageNotAllowed, 1, name);
        } else if let Incident::QuotaExceeded { name, .. }
        | Incident::BadCommand { topic: name, .. } = &note
        {
            cx.metrics.drops.add(now, DropReason::MessageRefused, 1, name);
        }
        lines.extend(live_view::broker(now, &note));
    }
    lines
}
