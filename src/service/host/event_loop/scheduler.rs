//! Chooses the order in which the node's event loop handles its inputs. In each iteration, the
//! event loop handles a few inputs from every source, and gives LoRaWAN frames priority over API
//! calls. The event loop first handles the timers that have expired. The event loop then applies
//! committed Raft log entries. Applying the log has high priority, because the node cannot answer
//! an uplink until it has applied the uplink's log entry. Next, the event loop handles inputs from
//! background tasks and from other nodes. After that, the event loop handles inputs from gateways,
//! and then those from MQTT clients. The event loop handles API calls last. The number of inputs
//! per iteration is limited, so that the event loop does not miss its next deadline.

use std::future::{pending, poll_fn};
use std::sync::atomic::Ordering;
use std::task::Poll;

use clock::{Duration, Instant};
use node::{Input, Load};

use crate::env::runtime::{AsyncRuntime as _, MpscReceiver, OnceTx, Runtime, Select2, Select4};
use crate::event_loop::datagram_queue::Datagram;
use crate::event_loop::driver::EventLoop;
use crate::event_loop::message::{Event, Local, ProposerMessage};
use crate::event_loop::mqtt_inputs::StreamInputs;
use crate::raft::machine::Call;

/// Maximum number of network inputs that the event loop handles per iteration. Inputs from
/// background tasks are counted separately, and are also limited to this many per iteration.
const INPUTS_PER_TURN: usize = 256;
/// Maximum number of network inputs that are put into their queues per iteration.
const EVENTS_PER_TURN: usize = 4_096;
/// Time budget for that, which new connections can use up.
const EVENTS_TIME: Duration = Duration::from_millis(5);
/// Time budget for datagrams in one iteration. One datagram can hold 255 frames, so their number
/// alone would not keep a flood from delaying the answers that are due.
const DATAGRAMS_TIME: Duration = Duration::from_millis(2);
/// Maximum number of API calls that the event loop handles per iteration.
const CALLS_PER_TURN: usize = 16;
/// Total time budget for API calls in one iteration of the event loop. An API call that has started
/// always runs to completion, even if it exceeds the time budget.
const CALLS_TIME: Duration = Duration::from_millis(1);
/// Maximum time that the event loop spends applying log entries before it handles LoRaWAN frames
/// again.
const APPLY_TIME: Duration = Duration::from_millis(2);
/// How long one iteration of the event loop can spend on inputs from background tasks and other
/// nodes. The limit keeps these inputs from delaying LoRaWAN frames.
const LOCALS_TIME: Duration = Duration::from_millis(5);
/// How long one iteration of the event loop can spend on inputs from MQTT clients.
const STREAMS_TIME: Duration = Duration::from_millis(2);
/// The same for reading gateways' connections into the inbox. That is a small part of a frame's
/// work, and must keep up with all that they send.
const DEFERRED_TIME: Duration = Duration::from_millis(50);
/// After an iteration that took so long, other tasks run even if inputs are waiting.
const YIELD_AFTER: Duration = Duration::from_millis(1);
/// A datagram that has waited so long in its socket has missed RX2, at the default RX1 delay.
const STALE_AFTER: Duration = Duration::from_secs(2);
/// A time that is later than any deadline.
const NO_DEADLINE: Instant = Instant::from_secs(u64::MAX / 4_000_000);

impl EventLoop {
    pub(crate) async fn run(mut self) {
        self.report_missing_events();
        loop {
            if !self.finish_batch().await {
                return;
            }
            self.do_effects();
            let now = self.world.now().instant;
            self.load.rest(now);
            if self.locals.is_waiting()
                || self.api.inbox.is_waiting()
                || !self.streams.is_empty()
                || !self.gateway_streams.deferred.is_empty()
                || self.frames_due().is_some_and(|at| at <= now)
            {
                yield_now().await;
                self.load.work(self.world.now().instant);
            } else if !self.wait().await {
                return;
            }
            let begun = self.world.now().instant;
            if !self.turn() {
                return;
            }
            // A task that the loop has woken may wait for the loop's own thread.
            if self.world.now().instant.since(begun) >= YIELD_AFTER {
                yield_now().await;
            }
        }
    }

    /// Applies the rest of a long batch, as a node gets them after a partition. Answers need the
    /// disk and the peers meanwhile. Other inputs from tasks wait, because they may read events of
    /// the batch, which are not stored yet. Returns false if the node has shut down.
    async fn finish_batch(&mut self) -> bool {
        while let Some(batch) = self.applying.take() {
            self.do_effects();
            yield_now().await;
            self.take_locals(|one| matches!(one, Local::Input(_) | Local::PeerMessage { .. }));
            if !self.apply_slice(batch) {
                return false;
            }
        }
        true
    }

    /// Waits until an input arrives or the node's next timer expires. Returns false if the node has
    /// shut down.
    async fn wait(&mut self) -> bool {
        let deadline = self.node.poll_timeout().unwrap_or(NO_DEADLINE);
        let deadline = self.frames_due().map_or(deadline, |at| at.min(deadline));
        let begun = self.world.now().instant;
        let (calls, is_restoring) = (&mut self.raft_calls, self.restoring.is_some());
        let world = &self.world;
        let next = Runtime::select4(
            async move { if is_restoring { pending().await } else { calls.recv().await } },
            self.events.recv(),
            Runtime::select2(self.locals.ready(), self.api.inbox.ready()),
            // The timer is allocated only if nothing else is ready.
            async { world.sleep_until(deadline).await },
        );
        let next = next.await;
        let now = self.world.now().instant;
        self.load.work(now);
        self.pacer.note_idle(now.since(begun));
        match next {
            Select4::First(Some(call)) => self.commit(call),
            Select4::Second(Some(event)) => {
                self.handle_event(event);
                true
            }
            Select4::First(None) | Select4::Second(None) => false,
            Select4::Third(Select2::First(there) | Select2::Second(there)) => there,
            Select4::Fourth(()) => true,
        }
    }

    /// Runs one iteration of the event loop, which handles a limited number of inputs from each
    /// source. Returns false if the node has shut down.
    fn turn(&mut self) -> bool {
        self.do_effects();
        self.do_what_is_due();
        if !self.take_raft_calls() {
            return false;
        }
        if self.applying.is_some() {
            return true;
        }
        if !self.take_locals(|_| true) {
            return false;
        }
        self.take_events();
        self.take_streams(STREAMS_TIME, |it| &mut it.streams);
        self.take_calls();
        true
    }

    fn do_what_is_due(&mut self) {
        let now = self.world.now();
        if self.node.poll_timeout().is_some_and(|at| at <= now.instant) {
            self.node.handle_timeout(now);
            self.do_effects();
        }
    }

    fn take_raft_calls(&mut self) -> bool {
        while self.restoring.is_none()
            && self.applying.is_none()
            && let Ok(call) = self.raft_calls.try_recv()
        {
            let is_apply = matches!(call, Call::Apply { .. });
            if !self.commit(call) {
                return false;
            }
            self.do_effects();
            if is_apply {
                break;
            }
        }
        true
    }

    /// Keeps the node responsive while it applies a long batch of Raft log entries. The event loop
    /// calls this method before applying each entry. This method handles expired timers and pending
    /// network inputs. The method does this work at most once per `APPLY_TIME` interval.
    pub(crate) fn serve_between_batches(&mut self, looked: &mut Instant) {
        if self.world.now().instant.since(*looked) >= APPLY_TIME {
            self.do_what_is_due();
            self.take_events();
            self.take_streams(STREAMS_TIME, |it| &mut it.streams);
            *looked = self.world.now().instant;
        }
    }

    fn take_locals(&mut self, is_chosen: impl Fn(&Local) -> bool) -> bool {
        let begun = self.world.now().instant;
        for _ in 0..INPUTS_PER_TURN {
            let Some(local) = self.locals.next_of(&is_chosen) else { break };
            match local {
                Local::Input(input) => self.handle(input),
                Local::ReadEvents(token, from, limit) => self.read_events(token, from, limit),
                Local::ReadRecord(key) => self.read_record(key),
                // Its caller hears that nothing was committed.
                Local::Commit(proposal, _) if !self.node.state().may_propose(&proposal.command) => {
                }
                Local::Commit(proposal, to) => {
                    self.commit_replies.insert(proposal.request, to);
                    self.proposer.push(ProposerMessage::Propose(proposal, 1));
                }
                Local::PeerMessage { from, bytes } => {
                    self.queued_messages.fetch_sub(1, Ordering::Relaxed);
                    self.handle(Input::Peer { from, bytes });
                }
                Local::Restored(read) => self.install(read),
                Local::WithNode(call) => call(&mut self.node, self.world.now()),
                Local::WithState(read) => read(self.node.state()),
                Local::Join { target, cluster, discard_local } => {
                    self.leave_for(target, cluster, discard_local);
                }
                Local::End(ended) => self.fatal.raise(ended),
                Local::Drain(done) => {
                    self.drains.push(done);
                    self.handle(Input::Stop);
                }
                Local::BufferFrames(done) => self.buffer_frames(done),
                Local::Replayed => self.history.start(self.node.state()),
                Local::Stop => {
                    self.report_unread();
                    self.node.flush_history(self.world.now());
                    self.do_effects();
                    return false;
                }
            }
            self.do_effects();
            // Check the time budget after every input, because a single input can be slow, for
            // example if it reads event records from disk.
            if self.world.now().instant.since(begun) >= LOCALS_TIME {
                break;
            }
        }
        true
    }

    /// Takes what has come from the network, and handles some datagrams.
    fn take_events(&mut self) {
        let begun = self.world.now().instant;
        for _ in 0..EVENTS_PER_TURN {
            let Ok(event) = self.events.try_recv() else { break };
            self.handle_event(event);
            if self.world.now().instant.since(begun) >= EVENTS_TIME {
                break;
            }
        }
        self.take_frames();
    }

    /// Returns when the pacer allows the next input of a gateway, if one waits.
    fn frames_due(&self) -> Option<Instant> {
        let waits = !self.gateway_streams.reads.is_empty() || !self.datagrams.is_empty();
        waits.then(|| self.pacer.next_at())
    }

    /// Gives datagrams and the connections of gateways a turn, as far as the pacer allows.
    fn take_frames(&mut self) {
        if let Some(took) = self.rpc.context.get().and_then(|it| it.proposals.take_last()) {
            self.pacer.note_commit(took);
        }
        if self.streams_are_next {
            self.take_gateway_streams();
            self.take_datagrams();
        } else {
            self.take_datagrams();
            self.take_gateway_streams();
        }
        self.defer_frames();
    }

    /// Gives the node the frames that it has no time for, which it only writes to its inbox.
    fn defer_frames(&mut self) {
        let now = self.world.now();
        if !self.gateway_streams.reads.is_empty() {
            self.gateway_streams.defer(now.instant, self.pacer.next_at() > now.instant);
        }
        let datagrams = self.datagrams.take_deferred();
        if !datagrams.is_empty() || !self.gateway_streams.deferred.is_empty() {
            self.node.set_load(now.instant, Load::Deferring);
            for datagram in datagrams {
                self.node.handle(now, deferred(now.instant, datagram));
            }
            self.do_effects();
            self.take_streams(DEFERRED_TIME, |it| &mut it.gateway_streams.deferred);
        }
        if let (datagrams @ 1.., frames) = self.datagrams.take_dropped() {
            self.node.count_unread(datagrams, frames);
        }
        let has_backlog = self.datagrams.has_backlog(now.instant)
            || self.gateway_streams.has_backlog(now.instant);
        self.node.set_load(now.instant, if has_backlog { Load::Backlog } else { Load::Normal });
    }

    fn take_gateway_streams(&mut self) {
        if self.gateway_streams.reads.is_empty() {
            return;
        }
        let begun = self.world.now().instant;
        if begun < self.pacer.next_at() {
            return;
        }
        self.streams_are_next = false;
        self.take_streams(STREAMS_TIME, |it| &mut it.gateway_streams.reads);
        let now = self.world.now().instant;
        self.gateway_streams.end_turn(now);
        self.pacer.note_spent(now, now.since(begun), self.gateway_streams.has_backlog(now));
    }

    fn report_unread(&self) {
        let datagrams = self.datagrams.len();
        if datagrams > 0 {
            tracing::warn!(
                datagrams,
                "the node ends before it has read these; none got a PUSH_ACK"
            );
        }
    }

    fn take_datagrams(&mut self) {
        if self.datagrams.is_empty() {
            return;
        }
        let begun = self.world.now().instant;
        self.datagrams.sort(begun, |datagram, gateway| {
            self.node.gateway_kind((datagram.listener, datagram.from), gateway)
        });
        if begun >= self.pacer.next_at() {
            self.serve_datagrams(begun);
        }
    }

    fn serve_datagrams(&mut self, begun: Instant) {
        self.streams_are_next = true;
        let mut now = self.world.now();
        for _ in 0..INPUTS_PER_TURN {
            let Some(datagram) = self.datagrams.pop(now.instant) else { break };
            let input = if datagram.in_socket < STALE_AFTER {
                let Datagram { listener, from, bytes, .. } = datagram;
                Input::Datagram { listener, from, bytes }
            } else {
                deferred(now.instant, datagram)
            };
            self.node.handle(now, input);
            self.do_effects();
            now = self.world.now();
            if now.instant.since(begun) >= DATAGRAMS_TIME {
                break;
            }
        }
        self.pacer.note_spent(
            now.instant,
            now.instant.since(begun),
            self.datagrams.has_backlog(now.instant),
        );
    }

    fn take_streams(
        &mut self,
        time_max: Duration,
        queue: impl Fn(&mut Self) -> &mut StreamInputs<OnceTx<()>>,
    ) {
        let begun = self.world.now().instant;
        let mut last = begun;
        while let Some((input, rest)) = queue(self).pop() {
            let read =
                if let Input::StreamBytes { stream, .. } = input { Some(stream) } else { None };
            let receptions = self.node.receptions();
            self.handle(input);
            self.do_effects();
            let now = self.world.now().instant;
            if self.node.receptions() > receptions
                && let Some(control) = read.and_then(|stream| self.controls.get(&stream))
            {
                control.is_gateway.store(true, Ordering::Relaxed);
            }
            if let Some(rest) = rest {
                queue(self).put_back(rest, now.since(last));
            }
            last = now;
            if now.since(begun) >= time_max {
                break;
            }
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Datagram(datagram) => self.datagrams.push(datagram),
            Event::KernelDrops(count) => self.node.count_kernel_drops(self.world.now(), count),
            Event::StreamRead { stream, bytes, since, guard } => {
                let control = self.controls.get(&stream);
                let is_gateway = control.is_some_and(|it| it.is_gateway.load(Ordering::Relaxed));
                let queue =
                    if is_gateway { &mut self.gateway_streams.reads } else { &mut self.streams };
                queue.push_read(Input::StreamBytes { stream, bytes }, since, guard);
            }
            Event::Stream(input) => self.streams.push(input),
            Event::StreamOpened { stream, origin, control } => {
                self.controls.insert(stream, control);
                self.handle(Input::StreamOpened { stream, origin });
            }
            Event::ConnectionRefused { peer } => {
                self.node.handle_refused_connection(self.world.now(), peer);
            }
        }
        self.do_effects();
    }

    fn take_calls(&mut self) {
        let begun = self.world.now().instant;
        for _ in 0..CALLS_PER_TURN {
            let Some(job) = self.api.inbox.next() else { break };
            job(&mut self.node, self.world.now());
            self.do_effects();
            if self.world.now().instant.since(begun) >= CALLS_TIME {
                break;
            }
        }
    }
}

fn deferred(now: Instant, datagram: Datagram) -> Input {
    let waited = datagram.age(now);
    let Datagram { listener, from, bytes, .. } = datagram;
    Input::DeferredDatagram { listener, from, bytes, waited }
}

/// Yields to the other tasks on this thread.
async fn yield_now() {
    let mut gave = false;
    poll_fn(|context| {
        if gave {
            return Poll::Ready(());
        }
        gave = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
