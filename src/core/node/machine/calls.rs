//! What the host and the calls of the API ask a node to do. Poll its effects after each method.

use std::net::SocketAddr;
use std::sync::Arc;

use broker::BrokerView;
use bytes::Bytes;
use clock::{Now, WallTime};
use futures_channel::oneshot::Receiver;
use lorawan::DevEui;
use reports::question::Question;
use reports::{MemberEventPage, WatchLine, WatchPage};
use store::alerts::{AlertChannel, AlertStep};
use store::audit::{Caller, Record};
use store::model::QueueItem;
use store::{Command, Id};

use super::Node;
use crate::alerts::{Notification, TEST_TOPIC};
use crate::context::Phase;
use crate::effect::Effect;
use crate::frames::{local_records, notices};
use crate::input::DamageOutcome;
use crate::integrations::LocalProgress;
use crate::metrics::drops::DropReason;
use crate::{
    Answers, AwaitedEvent, BrokerAnswer, EventLogRange, EventSelection, LineSelection, Snapshot,
    Stopping, WriteResult, live_view,
};

impl Node {
    /// Records that the I/O layer has refused an MQTT connection because too many connections were
    /// open.
    pub fn handle_refused_connection(&mut self, now: Now, peer: SocketAddr) {
        self.cx.metrics.network.count("connection_over_limit");
        self.show(now, live_view::refused_connection(now, peer));
        self.settle(now);
    }

    /// Counts a datagram that could not be sent.
    pub fn count_datagram_not_sent(&mut self, now: Now) {
        self.cx.metrics.drops.add(now, DropReason::DatagramNotSent, 1, "");
        self.cx.metrics.network.count("datagram_not_sent");
    }

    /// Counts a call, and returns what it begins with.
    pub fn begin_call(&mut self, now: Now) -> Snapshot {
        self.history.count_own(history::field::REQUESTS);
        Snapshot {
            now,
            state: self.cx.state.clone(),
            vault: self.cx.vault.clone(),
            settings: Arc::clone(&self.settings),
            node_state: self.cx.node_state(),
            local_deliveries: self.cx.local_deliveries.clone(),
            seed: self.writes.random_bytes(),
        }
    }

    /// Counts a call that has ended in an error.
    pub fn count_failed_call(&mut self) {
        self.history.count_own(history::field::FAILED_REQUESTS);
    }

    /// Proposes commands, each when the one before is committed. The first failure ends the series.
    pub fn propose_all(
        &mut self,
        now: Now,
        commands: Vec<Command>,
        caller: Caller,
    ) -> Receiver<WriteResult> {
        let result = self.writes.begin(&mut self.cx.outbox, commands, caller);
        self.settle(now);
        result
    }

    /// Adds a record to the audit log, for something that has no command.
    pub fn note(&mut self, now: Now, record: Record) {
        self.cx.note(now, record);
        self.settle(now);
    }

    /// Takes records that the history has as waiting for the Raft log, and proposes its own.
    /// Returns whether all of them had room. If not, the caller brings them again.
    pub fn restore_notes(&mut self, now: Now, records: Vec<Record>) -> bool {
        let had_room = self.cx.restore_notes(records);
        self.settle(now);
        had_room
    }

    /// Has the cluster learn of a login that this node has granted without a quorum.
    pub fn note_login(&mut self, login: store::access::LocalLogin) {
        self.cx.note_login(login);
    }

    /// Returns the notes that wait for the Raft log, and that the history lacks.
    pub fn unstored_notes(&self) -> Vec<Record> {
        self.cx.audit_notes.unstored()
    }

    /// Notes that the history has all notes up to the one with this id.
    pub fn handle_notes_stored(&mut self, last: [u8; 16]) {
        self.cx.audit_notes.handle_stored(last);
    }

    /// Returns whether this node is part of a majority.
    pub const fn has_quorum(&self) -> bool {
        self.cx.quorum
    }

    /// Returns whether this node leads a majority.
    pub fn leads(&self) -> bool {
        self.cx.quorum && self.cx.is_leader()
    }

    /// Returns what seals and opens keys.
    pub const fn vault(&self) -> &secrets::Vault {
        &self.cx.vault
    }

    /// Counts a call that was refused for its tenant's quota.
    pub fn count_call_over_quota(&mut self, tenant: Id) {
        let counts = &mut self.cx.metrics.calls_over_quota;
        counts.retain(|id, _| self.cx.state.tenant(*id).is_some());
        *counts.entry(tenant).or_default() += 1;
    }

    /// Waits until anybody's rights may have changed. The answer is `false` if too many wait.
    pub fn await_rights_change(&mut self) -> Receiver<bool> {
        self.rights_feed.wait()
    }

    /// Puts an operator's query to the brokers of the cluster.
    pub fn query_broker(&mut self, now: Now, query: broker::Query) -> Receiver<BrokerAnswer> {
        let (number, answer) = self.broker_queries.open();
        self.cx.broker.handle_call(BrokerView { now, state: &self.cx.state }, number, query);
        self.settle(now);
        answer
    }

    /// Lets gateways, devices and clients turn to other nodes, and gives up the leadership.
    pub fn begin_drain(&mut self, now: Now) {
        self.drain(now, false);
        self.cx.effects.push_back(Effect::TransferLeadership);
        self.settle(now);
    }

    /// Lets a drained node serve again.
    pub fn undo_drain(&mut self, now: Now) -> Result<(), Stopping> {
        if matches!(self.cx.phase, Phase::Draining(drain) if drain.is_end()) {
            return Err(Stopping);
        }
        self.end_drain();
        self.settle(now);
        Ok(())
    }

    /// Puts a question to all members. Returns `None` if [`crate::QUESTIONS_MAX`] calls wait.
    pub fn ask_members(&mut self, now: Now, question: &Question) -> Option<Receiver<Answers>> {
        let answers =
            self.questions.ask(&mut self.cx, &self.line_feed, &mut self.records, now, question)?;
        self.settle(now);
        Some(answers)
    }

    /// Sets whether this node has left its cluster. A node that has left no longer has the
    /// cluster's MQTT accounts.
    pub const fn set_left(&mut self, left: bool) {
        self.cx.has_left = left;
        self.cx.broker.set_left(left);
    }

    /// Ends a search for problems.
    ///
    /// * `own`: the steps for the node's own alerts.
    /// * `left_out`: see [`crate::alerts::Rules::left_out`].
    pub fn handle_alert_search(&mut self, now: Now, own: &[AlertStep], left_out: usize) {
        self.alerts.handle_search(&mut self.cx, now, own, left_out);
        self.settle(now);
    }

    /// Publishes a test to this node's MQTT clients.
    pub fn handle_alert_test(&mut self, now: Now, test: &Notification) {
        let json = serde_json::json!({"id": test.id, "title": test.subject, "detail": test.text});
        self.cx.publish_notice(now, TEST_TOPIC, json.to_string().into_bytes());
        self.settle(now);
    }

    /// Counts the tries of a channel. A call without any makes the channel appear in the metrics.
    pub fn count_notifications(&mut self, channel: AlertChannel, sent: u64, failed: u64) {
        self.alerts.count_notifications(channel, sent, failed);
    }

    /// Returns which events can be read from this node's disk.
    pub fn event_log(&self) -> EventLogRange {
        self.event_feed.range(&self.cx.state)
    }

    /// Returns a device's open downlinks that only this node knows, and whether it can send them.
    pub fn local_items(&mut self, now: Now, dev_eui: DevEui) -> (Vec<QueueItem>, bool) {
        let (mac, devices) = self.cx.mac_with_view(now);
        let all = mac.local_queues().of(dev_eui).flat_map(|queue| &queue.items);
        let open: Vec<_> = all.filter(|item| item.is_open()).map(QueueItem::from).collect();
        let can_send = open.is_empty() || mac.can_send_local(&devices, dev_eui);
        (open, can_send)
    }

    /// Waits for an event of `selection` whose sequence number is at least `from`.
    pub fn await_event(&mut self, from: u64, selection: EventSelection) -> Receiver<AwaitedEvent> {
        self.event_feed.wait(&self.cx.state, from, selection)
    }

    /// Returns the lines of the live view behind `after`, or only future ones without it. With
    /// `wait`, the page comes when there is a line.
    pub fn watch_lines(
        &mut self,
        selection: LineSelection,
        after: Option<u64>,
        wait: bool,
    ) -> Receiver<WatchPage> {
        self.line_feed.watch(selection, after, wait)
    }

    /// Adds a line to the live view. The caller limits the rate of such lines.
    pub fn add_line(&mut self, now: Now, line: WatchLine) {
        self.line_feed.add(&self.cx.state, WatchLine { time: now.wall, ..line });
    }

    /// Like [`Self::watch_lines`], for the events of members.
    pub fn member_events(&mut self, after: Option<u64>, wait: bool) -> Receiver<MemberEventPage> {
        self.liveness.member_events(after, wait)
    }

    /// Returns the key prefixes to load from storage at boot. The caller must load every record
    /// under these key prefixes, and pass the records to [`Self::restore_local_records`].
    pub fn local_record_prefixes(cluster: Id) -> [Vec<u8>; 5] {
        local_records::prefixes(cluster)
    }

    /// Restores the state that the node saved to disk before this boot. The saved state contains
    /// the uncommitted uplinks, the downlink frame counters that the node has used, and the air
    /// time of gateways.
    ///
    /// * `cluster`: the cluster to which this node belongs.
    /// * Returns the number of records that only a newer version of Tern can read. Records from a
    ///   newer version are left untouched on disk.
    pub fn restore_local_records(
        &mut self,
        now: Now,
        cluster: Id,
        records: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> usize {
        self.local_records.restore(&mut self.cx, now, cluster, records)
    }

    /// Keeps second copies of the joins and uplinks among another node's records. Returns whether
    /// all uplinks are on disk or in the log. A node that is starting or stopping takes none.
    pub fn keep_copies(&mut self, now: Now, records: impl Iterator<Item = (Bytes, Bytes)>) -> bool {
        self.cx.phase == Phase::Serving
            && self.local_records.keep_copies(&mut self.cx, now, records)
    }

    /// Counts records and counts that the history's task had no room for.
    pub fn count_history_dropped(&mut self, now: Now, count: u64) {
        self.cx.metrics.drops.add(now, DropReason::HistoryOverload, count, "");
    }

    /// Counts stored events that have failed their checksum.
    pub fn count_damaged(&mut self, now: Now, sequences: &[u64], outcome: DamageOutcome) {
        let reason = match outcome {
            DamageOutcome::Repaired => DropReason::DamagedCopy,
            DamageOutcome::Lost => DropReason::EventDamaged,
        };
        for sequence in sequences {
            self.cx.metrics.drops.add(now, reason, 1, &format!("event {sequence}"));
        }
    }

    /// Reports all counts now. Call it before the history's task stops.
    pub fn flush_history(&mut self, now: Now) {
        self.history.flush(&mut self.cx, &mut self.records, now);
    }

    /// Returns the device if it belongs to the application.
    pub fn device_of(&self, application: Id, dev_eui: DevEui) -> Option<DevEui> {
        self.cx
            .state
            .device(dev_eui)
            .filter(|device| device.application_id == application)
            .map(|_| dev_eui)
    }

    /// Counts a downlink from another broker that is not queued. Returns the command that writes
    /// its event, if it has a device and the cluster can.
    pub fn refuse_downlink(
        &mut self,
        now: Now,
        refused: Option<store::DeviceLog>,
    ) -> Option<Command> {
        self.count_delivery("downlink_refused");
        let refused = refused?;
        if self.cx.state.supports(store::Feature::DeviceLogs) {
            return Some(refused.into());
        }
        notices::publish(&mut self.cx, now, &refused);
        None
    }

    /// Notes how local delivery to an integration goes; `None` when it has ended.
    pub fn set_local_progress(&mut self, integration: Id, progress: Option<LocalProgress>) {
        match progress {
            Some(progress) => self.cx.local_deliveries.insert(integration, progress),
            None => self.cx.local_deliveries.remove(&integration),
        };
    }

    /// Counts a try to deliver an event.
    pub fn count_delivery(&mut self, result: &'static str) {
        self.cx.metrics.integration_events.count(result);
    }

    /// Tells the node whether it booted from an earlier copy of its data folder, such as a disk
    /// snapshot. `copied_at` is the time at which the folder was copied, according to the cluster's
    /// wall clock. Pass `None` if the data folder is not a copy. A copied data folder might not
    /// record the downlink frame counters that the cluster used most recently.
    pub fn set_copied_at(&mut self, copied_at: Option<WallTime>) {
        self.start.set_copied_at(copied_at);
    }

    /// Tells the node whether any member's wall clock differs from the others.
    pub const fn set_clocks_differ(&mut self, differ: bool) {
        self.cx.mac.set_clocks_differ(differ);
    }

    /// See [`mac::Mac::correct_clock`].
    pub const fn correct_clock(&mut self, right_time: Option<Now>) {
        self.cx.mac.correct_clock(right_time);
    }

    /// Returns how many receptions have arrived at this node, whatever has become of them.
    pub const fn receptions(&self) -> u64 {
        self.receptions
    }

    /// Counts datagrams that the kernel has dropped before the I/O layer could read them.
    pub fn count_kernel_drops(&mut self, now: Now, datagrams: u64) {
        self.cx.metrics.drops.add(now, DropReason::DatagramNotReceived, datagrams, "");
    }
}
