//! Passes log entries, snapshots and the outcomes of proposals to the parts of a node.

use broker::BrokerView;
use clock::Now;
use integration::event_json;
use mac::{JoinReply, UplinkReply};
use store::{Applied, ApplyError, Command, Entry, ProposalError, Reply, RequestId, State};

use super::Node;
use crate::context::Advance;
use crate::effect::{AppliedEvents, Effect};
use crate::frames::local_downlinks::ranges;
use crate::frames::{class_b_c, held_events, inbox, local_joins};
use crate::fuota;
use crate::membership::start;
use crate::metrics::drops;
use crate::outbox::Owner;

impl Node {
    /// Applies a committed Raft log entry to the replicated state.
    ///
    /// * Errors: [`ApplyError`]. If an entry cannot be applied, the node must stop, because it must
    ///   never skip a log entry.
    pub fn apply(
        &mut self,
        now: Now,
        index: u64,
        entry: &Entry,
    ) -> Result<AppliedEvents, ApplyError> {
        let applied = self.cx.state.apply(index, entry)?;
        self.follow(now, Advance::Entry { entry, applied: &applied });
        let Applied { replies, events, encoded_events, drop_below, thinned, queued, .. } = applied;
        for (proposal, (request, reply)) in entry.proposals.iter().zip(&replies) {
            if let Command::AcceptUplink(accept) = &proposal.command {
                self.quorum_loss.note_frame(&mut self.cx, now.instant, index);
                if matches!(
                    reply,
                    Reply::Uplink(UplinkReply::FCntTooLow { .. } | UplinkReply::Gone)
                ) && !accept.late
                {
                    planted_bugs::sometimes("live-uplink-overtaken");
                    self.cx.mac.handle_unmarked_refusal(accept, *request);
                }
            }
            self.cx.metrics.count_planned(self.cx.node, &self.cx.state, &proposal.command, reply);
            self.handle_others_frame(now, &proposal.command, reply);
            self.handle_reply(now, *request, reply.clone());
        }
        self.settle(now);
        Ok(AppliedEvents { events, encoded_events, drop_below, thinned, replies, queued })
    }

    /// Replaces the replicated state with the state from a snapshot.
    pub fn restore(&mut self, now: Now, state: State) {
        let old = core::mem::replace(&mut self.cx.state, state);
        if old.applied_index() > 0 {
            planted_bugs::sometimes("entries-skipped");
        }
        self.follow(now, Advance::Snapshot { old: &old });
        self.settle(now);
    }

    /// Lets every part follow the replicated state. Each decides what a snapshot means to it.
    fn follow(&mut self, now: Now, advance: Advance<'_>) {
        self.history.follow(&mut self.cx, now, advance);
        self.cx.mac.handle_log_time(now.instant, self.cx.state.frame_ticks());
        drops::follow(&mut self.cx, now, advance);
        self.alerts.follow(&mut self.cx, now, advance);
        local_joins::follow(&mut self.cx, &self.local_records, advance);
        self.hand_over.follow(&mut self.cx, &self.local_records, now, advance);
        ranges::follow(&mut self.cx, now.instant, advance);
        if self.start.is_done() {
            self.local_records.forget_ended_sessions(&mut self.cx);
        }
        inbox::sessions::follow(&mut self.cx, now, advance);
        class_b_c::follow(&mut self.cx, now, advance);
        self.multicast.follow(&mut self.cx, now, advance);
        self.fuota.follow(&mut self.cx, now, advance);
        self.rights_feed.follow(advance);
        held_events::wake(&mut self.cx, now.instant);
        self.stations.follow(&mut self.cx, now, advance);
        // Subscribers get an entry before the news of members, and a snapshot after them.
        if let Advance::Entry { applied, .. } = advance {
            self.deliver_applied(now, applied);
        }
        if self.liveness.follow(&mut self.cx, now, advance) {
            self.members_changed(now);
        }
        if let Advance::Snapshot { old } = advance {
            self.deliver_skipped(now, old);
        }
    }

    fn deliver_applied(&mut self, now: Now, applied: &Applied) {
        let view = BrokerView { now, state: &self.cx.state };
        self.cx.broker.handle_events(view, &applied.events);
        for (request, message) in &applied.retained {
            self.cx.broker.handle_retained(view, *request, message);
        }
        for record in &applied.events {
            self.cx.metrics.events.count(event_json::kind(&record.event));
            self.event_feed.add(record);
        }
        for change in &applied.changes {
            self.cx.broker.handle_change(view, change);
        }
    }

    fn deliver_skipped(&mut self, now: Now, old: &State) {
        let view = BrokerView { now, state: &self.cx.state };
        self.cx.broker.handle_restored(view, old.next_event());
        self.cx.broker.handle_retained_since(view, old);
        self.cx.broker.handle_skipped(view, old.applied_index());
        self.event_feed.restored();
    }

    fn handle_reply(&mut self, now: Now, request: RequestId, reply: Reply) {
        let (mac, devices) = self.cx.mac_with_view(now);
        match reply {
            Reply::Uplink(reply) => {
                mac.handle_uplink_reply(now, &devices, request, reply);
            }
            Reply::Join(reply) => mac.handle_join_reply(now, &devices, request, reply),
            Reply::Plan(reply) => mac.handle_plan_reply(now, &devices, request, reply),
            Reply::Done
            | Reply::ClientSession { .. }
            | Reply::FCnt(_)
            | Reply::Local(_)
            | Reply::Admitted(_)
            | Reply::Refused(_) => {
                if let Some(owner) = self.cx.outbox.close(request) {
                    return self.tell_owner(now, owner, Ok(reply));
                }
                self.cx.mac.handle_recorded(request);
                let view = BrokerView { now, state: &self.cx.state };
                self.cx.broker.handle_reply(view, request, &reply);
            }
        }
    }

    pub(super) fn proposal_failed(&mut self, now: Now, request: RequestId, why: ProposalError) {
        self.cx.metrics.proposals_failed.count(why.reason());
        if self.cx.repeat_proposal(now.instant, request) {
            return;
        }
        if let Some(owner) = self.cx.outbox.close(request) {
            return self.tell_owner(now, owner, Err(why));
        }
        self.cx.mac.handle_proposal_failed(now, request, why != ProposalError::TooLarge);
        let view = BrokerView { now, state: &self.cx.state };
        self.cx.broker.handle_proposal_failed(view, request, why);
    }

    fn tell_owner(&mut self, now: Now, owner: Owner, outcome: Result<Reply, ProposalError>) {
        let cx = &mut self.cx;
        let is_done = outcome == Ok(Reply::Done);
        match owner {
            Owner::AuditNotes => cx.audit_notes.handle_committed(),
            Owner::Call(number) => self.writes.handle_outcome(&mut cx.outbox, number, outcome),
            Owner::Fuota(id) => fuota::handle_outcome(cx, now.instant, id, is_done),
            Owner::HeldEvents => held_events::handle_committed(cx, now.instant),
            Owner::LocalJoin(_) if !is_done => local_joins::pause(cx, now.instant),
            Owner::Multicast(id) => self.multicast.handle_outcome(cx, now, id, is_done),
            Owner::Rise if !is_done => start::pause_rise(cx, now.instant),
            Owner::Start(command) => {
                outcome.iter().for_each(|reply| self.start.handle_reply(cx, command, reply));
            }
            // These follow the state.
            Owner::LocalJoin(_)
            | Owner::LocalQueue(_)
            | Owner::Login(_)
            | Owner::MemberStatus(_)
            | Owner::Rise
            | Owner::Settled
            | Owner::Site
            | Owner::Tick => {}
        }
    }

    /// Answers the commands that went to a local queue instead of the log.
    pub(super) fn answer_local_commands(&mut self, now: Now) {
        for (request, answer) in self.intake.handle_timer(&mut self.cx, &self.local_records, now) {
            match answer {
                Ok(reply) => self.handle_reply(now, request, reply),
                Err(ProposalError::Unknown) if !self.cx.outbox.has(request) => {
                    let view = BrokerView { now, state: &self.cx.state };
                    self.cx.broker.abandon_downlink(view, request);
                }
                Err(why) => self.proposal_failed(now, request, why),
            }
        }
    }

    /// Notifies this node's LoRaWAN component (`mac`) when the cluster commits an uplink that
    /// another node proposed. If a gateway also delivered the same uplink to this node, this node
    /// no longer needs to propose its own copy.
    fn handle_others_frame(&mut self, now: Now, command: &Command, reply: &Reply) {
        if let (Command::AcceptUplink(accept), Reply::Uplink(reply)) = (command, reply)
            && accept.owner != self.cx.node
            && let UplinkReply::Accepted { session_epoch, .. } = reply
        {
            let (mac, devices) = self.cx.mac_with_view(now);
            mac.handle_accepted_elsewhere(now, &devices, accept, *session_epoch);
        }
        if let (Command::AcceptUplink(accept), Reply::Uplink(reply)) = (command, reply)
            && accept.owner != self.cx.node
        {
            let is_final = match reply {
                UplinkReply::Accepted { .. }
                | UplinkReply::Duplicate { .. }
                | UplinkReply::Conflict => true,
                UplinkReply::FCntTooLow { .. } => accept.late,
                UplinkReply::Gone | UplinkReply::FCntGapTooLarge { .. } => false,
            };
            if is_final {
                let accepted = !matches!(reply, UplinkReply::Conflict);
                let (mac, devices) = self.cx.mac_with_view(now);
                mac.handle_committed_elsewhere(&devices, accept, accepted);
            }
        }
        if let (Command::AcceptJoin(join), Reply::Join(JoinReply::Accepted { .. })) =
            (command, reply)
        {
            self.records.heard.handle_joined(join.dev_eui);
            if join.owner != self.cx.node {
                self.cx.mac.handle_joined_elsewhere(now, join);
            }
        }
    }

    /// Called when a member is added to the cluster, removed from it, or updated.
    fn members_changed(&mut self, now: Now) {
        self.liveness.watch_members(&self.cx, now);
        self.leader_checks.note_healing(&self.cx, &self.liveness, now.instant);
        self.cx.broker.handle_members(BrokerView { now, state: &self.cx.state });
        self.partition.report_reachable(&mut self.cx, now);
        // Forget a peer's connection status only if the cluster has explicitly removed that peer.
        // Do not forget a peer just because it is missing from the member list. The peer might have
        // just joined the cluster, in a log entry that this node has not applied yet. The I/O layer
        // notifies this node when a peer connects, and never repeats the notification. If this node
        // forgot a connected peer, it would wrongly consider that peer disconnected.
        let state = &self.cx.state;
        self.cx.peers.retain(|node| state.member(node).is_none_or(store::Member::is_live));
        let in_memory = state.live_members().filter(|(_, member)| member.is_in_memory());
        self.cx.peers.in_memory = in_memory.map(|(id, _)| id).collect();
        self.cx.peers.sites =
            state.live_members().filter_map(|(id, one)| Some((id, one.site?))).collect();
        self.cx.effects.push_back(Effect::MembersChanged);
        self.cx.advise_finish();
    }
}
