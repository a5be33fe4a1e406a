//! Gives each timer that is due to the part that has set it.

use broker::BrokerView;
use clock::{Instant, Now};

use super::Node;
use crate::timers::Timer;

/// One timeout runs no more timers, so that frames go first.
const TIMERS_PER_TURN: usize = 8;

impl Node {
    /// Returns the time at which [`Self::handle_timeout`] must next be called.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let machines = [
            self.cx.mac.poll_timeout(),
            self.cx.broker.poll_timeout(),
            self.cx.gateways.poll_timeout(),
            self.liveness.poll_timeout(),
            self.roaming.poll_timeout(),
        ];
        let deadlines = machines.into_iter().flatten().map(|(at, _)| at);
        let own = [self.cx.peers.paths.poll_timeout(), self.cx.timers.next_deadline()];
        deadlines.chain(own.into_iter().flatten()).min()
    }

    /// Runs the protocol machines' timers that are due, and the first of the node's own.
    pub fn handle_timeout(&mut self, now: Now) {
        let (mac, devices) = self.cx.mac_with_view(now);
        mac.handle_timeout(now, &devices);
        self.cx.broker.handle_timeout(BrokerView { now, state: &self.cx.state });
        self.cx.gateways.handle_timeout(now.instant);
        self.stations.with_connections(&mut self.cx, |connections, registry| {
            connections.handle_timeout(now, registry)
        });
        self.liveness.handle_timeout(now);
        self.roaming.handle_timeout(&mut self.cx, now);
        for _ in 0..TIMERS_PER_TURN {
            let Some(timer) = self.cx.timers.pop_due(now.instant) else { break };
            self.handle_timer(now, timer);
        }
        self.settle(now);
    }

    fn handle_timer(&mut self, now: Now, timer: Timer) {
        let cx = &mut self.cx;
        match timer {
            Timer::Drain => self.continue_drain(now),
            Timer::Fuota(id) => self.fuota.handle_timer(cx, now, id),
            Timer::HeldEvents => self.held.handle_timer(cx, now),
            Timer::History => self.history.handle_timer(cx, &mut self.records, now),
            Timer::Intake => self.answer_local_commands(now),
            Timer::LeaderChecks => self.leader_checks.handle_timer(cx, &self.liveness, now),
            Timer::LostMajority => self.quorum_loss.warn_of_lost_majority(cx),
            Timer::Multicast(id) => self.multicast.handle_timer(cx, now, id),
            Timer::Questions => self.questions.end_overdue(cx, &mut self.records, now),
            Timer::RangeClaims => self.range_claims.handle_timer(cx, now),
            Timer::Receipts => self.receipts.handle_timer(cx, now),
            Timer::Refusals => cx.end_refusal_period(now),
            Timer::Settled => self.quorum_loss.report_settled(cx, now),
            Timer::StartAlone => self.quorum_loss.start_alone(cx, now),
            // These parts look for work whenever the node settles.
            Timer::HandOver
            | Timer::Inbox
            | Timer::LocalJoins
            | Timer::MemberStatuses
            | Timer::Outbox
            | Timer::Rise => {}
        }
    }
}
