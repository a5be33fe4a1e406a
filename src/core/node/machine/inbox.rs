//! Puts the frames that must wait into the [inbox](crate::frames::inbox), and hands them in.

use std::net::SocketAddr;

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use gateway::semtech::Preview;
use gateway::{GatewayKind, Output};
use lorawan::{DevAddr, Frame, Uplink};
use mac::{Arrival, Devices as _, UplinkError};

use super::Node;
use crate::context::Phase;
use crate::frames::connections;
use crate::frames::inbox::sessions::{Meaning, News, meaning};
use crate::frames::inbox::{Content, DuePage, Entry, PageId, Wait};
use crate::frames::receipts::Place;
use crate::input::Load;
use crate::metrics::drops::DropReason;
use crate::timers::Timer;

/// A frame that has waited less can still be answered. Proposed as late, it could overtake the copy
/// that another node is about to answer.
const ANSWERABLE_FOR: Duration = Duration::from_secs(1);
/// The same for a join-request, whose RX1 opens after five seconds.
const JOIN_ANSWERABLE_FOR: Duration = Duration::from_secs(4);
/// How often a busy node looks whether it has time for the inbox.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(20);

impl Node {
    /// Notes how the I/O layer keeps up with the gateways.
    pub fn set_load(&mut self, now: Instant, load: Load) {
        self.load = load;
        if load == Load::Deferring {
            self.cx.metrics.drops.note_gateways_wait(now);
        }
    }

    /// Counts datagrams of unregistered gateways, or without frames, that were left unread.
    pub fn count_unread(&mut self, datagrams: u64, frames: u64) {
        self.unread_datagrams += datagrams;
        self.cx.metrics.gateway_refused.add("overloaded", datagrams);
        self.cx.metrics.uplinks_refused.add("overloaded", frames);
    }

    /// Keeps a datagram for later, if it has frames that may be of use. Returns whether it has.
    pub(super) fn keep_datagram(
        &mut self,
        now: Now,
        arrived: WallTime,
        (listener, from): (u8, SocketAddr),
        bytes: &Bytes,
    ) -> bool {
        let Preview { gateway, frames, .. } = Preview::of(bytes);
        // A node that starts may not know its gateways yet.
        let is_heard = |gateway| {
            self.cx.phase == Phase::Starting
                || self.gateway_kind((listener, from), gateway) != GatewayKind::Unregistered
        };
        let is_of_use = frames > 0 && gateway.is_some_and(is_heard);
        if is_of_use {
            self.cx.gateways.count_waiting(listener);
            let content = Content::Datagram { listener, from, bytes: bytes.clone(), frames };
            match self.keep_for_turn(now, &Entry { arrived, content }) {
                Some(_) => {}
                // To read them would take the turns of the other gateways.
                None if self.load == Load::Deferring => {
                    self.cx.metrics.uplinks_refused.add("overloaded", frames as u64);
                    self.cx.metrics.drops.add(now, DropReason::UplinkBufferFull, frames as u64, "");
                }
                None => {
                    self.hand_in_datagram(now, (arrived, Duration::MAX), (listener, from), bytes)
                }
            }
        }
        is_of_use
    }

    /// Keeps a datagram that this node refuses because it knows no gateway at all. The node may
    /// have lost its data folder, and its cluster is about to call for it.
    pub(super) fn keep_for_cluster(
        &mut self,
        now: Now,
        arrived: WallTime,
        (listener, from): (u8, SocketAddr),
        bytes: &Bytes,
    ) {
        if self.cx.state.gateways().next().is_none()
            && let Preview { gateway: Some(gateway), frames: frames @ 1.., .. } = Preview::of(bytes)
            && self.gateway_kind((listener, from), gateway) == GatewayKind::Unregistered
        {
            let content = Content::Datagram { listener, from, bytes: bytes.clone(), frames };
            self.cx.inbox.put(now, Wait::Cluster, &Entry { arrived, content });
        }
    }

    /// Keeps a copy of a frame that is on its way to a partner.
    pub(super) fn keep_visitor(&mut self, now: Now, arrived: WallTime, rx: &Uplink) -> Place {
        // A node that stops waits for the partner, and would forward the copy at its next start.
        if self.cx.phase != Phase::Serving {
            return Place::Mac;
        }
        let entry = Entry { arrived, content: Content::Visitor(rx.clone()) };
        self.cx.inbox.put(now, Wait::Commit, &entry).map_or(Place::Mac, Place::Inbox)
    }

    /// Keeps frames until the node serves and has time. If they find no room, the caller has them
    /// verified at once, so that junk costs no reading its place.
    pub(super) fn keep_for_turn(&mut self, now: Now, entry: &Entry) -> Option<PageId> {
        let page = self.cx.inbox.put(now, Wait::Turn, entry)?;
        let label = if self.cx.phase == Phase::Starting { "queued_at_start" } else { "deferred" };
        self.cx.metrics.uplinks.add(label, entry.content.frames() as u64);
        Some(page)
    }

    /// Keeps a frame until the MAC layer has room.
    pub(super) fn keep_for_room(&mut self, now: Now, arrived: WallTime, rx: &Uplink) -> Place {
        let page =
            self.keep_for_turn(now, &Entry { arrived, content: Content::Unread(rx.clone()) });
        self.cx.metrics.uplinks_refused.add("hold_full", page.is_none().into());
        self.place_in(now, page)
    }

    /// Keeps a refused frame until a session verifies it.
    pub(super) fn keep_for_session(&mut self, now: Now, arrived: WallTime, rx: &Uplink) -> Place {
        let Some(dev_addr) = dev_addr_of(rx) else { return Place::Mac };
        let entry = Entry { arrived, content: Content::Counted(rx.clone()) };
        let page = self.cx.inbox.put(now, Wait::Session(dev_addr), &entry);
        self.place_in(now, page)
    }

    fn place_in(&mut self, now: Now, page: Option<PageId>) -> Place {
        self.cx.metrics.drops.add(now, DropReason::UplinkBufferFull, page.is_none().into(), "");
        page.map_or(Place::NoRoom, Place::Inbox)
    }

    /// Hands in one page, if one is due and the node has time.
    pub(super) fn hand_in(&mut self, now: Now) {
        if self.cx.inbox.is_settled() || !self.cx.takes_frames() || self.is_busy() {
            return;
        }
        let Some(DuePage { entries, opened, news }) = self.cx.inbox.take_due(now.instant) else {
            return;
        };
        planted_bugs::sometimes(match (opened, &news) {
            (None, _) => "inbox-outlasted-boot",
            (Some(_), Some(_)) => "session-came-after-frame",
            (Some(_), None) => "inbox-handed-in",
        });
        // The wall clock may have been set back.
        let waited_min = opened.map_or(Duration::MAX, |at| now.instant.since(at));
        for Entry { arrived, content } in entries {
            let waited = (arrived, now.wall.since(arrived).max(waited_min));
            match content {
                Content::Datagram { listener, from, bytes, .. } => {
                    self.hand_in_datagram(now, waited, (listener, from), &bytes);
                }
                Content::Unread(rx) => self.hand_in_reception(now, waited, rx),
                Content::Counted(rx) => self.verify_again(now, arrived, &rx, news.as_deref()),
                Content::Visitor(_) if opened.is_some() => {}
                Content::Visitor(rx) => self.hand_in_reception(now, waited, rx),
                Content::Verified(frame) => self.cx.mac.return_overflow(now, &frame),
            }
        }
    }

    /// Lets the inbox write and delete, behind the writes of the frames that it has handed in.
    pub(super) fn maintain_inbox(&mut self, now: Now) {
        self.local_records.move_overflow(&mut self.cx, now);
        if self.cx.inbox.is_idle() {
            return self.cx.timers.cancel(Timer::Inbox);
        }
        let (has_quorum, has_room) = (self.cx.quorum, !self.cx.disk_full);
        let is_whole = has_quorum && !self.cx.mac_with_view(now).1.misses_member();
        if matches!(self.cx.phase, Phase::Draining(drain) if drain.has_finished_frames()) {
            self.cx.inbox.flush();
        }
        self.cx.inbox.maintain(now.instant, is_whole, has_room);
        self.pass_inbox_effects();
        let evicted = self.cx.inbox.take_evicted();
        self.cx.metrics.drops.add(now, DropReason::UplinkBufferFull, evicted, "");
        let earliest = if self.is_busy() { now.instant + LOOK_AGAIN_AFTER } else { now.instant };
        let due = self.cx.inbox.next_due().filter(|_| self.cx.takes_frames());
        let due = due.map(|at: Instant| at.max(earliest));
        match due.into_iter().chain(self.cx.inbox.next_maintenance(has_room)).min() {
            Some(at) => self.cx.timers.set(Timer::Inbox, at),
            None => self.cx.timers.cancel(Timer::Inbox),
        }
    }

    pub(super) fn pass_inbox_effects(&mut self) {
        self.cx.effects.extend(core::iter::from_fn(|| self.cx.inbox.poll_effect()));
    }

    /// New frames go first.
    fn is_busy(&self) -> bool {
        self.load != Load::Normal || !self.cx.mac.has_room()
    }

    fn hand_in_datagram(
        &mut self,
        now: Now,
        waited: (WallTime, Duration),
        (listener, from): (u8, SocketAddr),
        bytes: &Bytes,
    ) {
        if connections::refuses_datagram(&mut self.cx, now, from, bytes) {
            return;
        }
        let (state, network) = (&self.cx.state, &self.settings);
        let kind_of = |gateway| network.gateway_kind(state, (listener, from), gateway);
        for output in self.cx.gateways.read_frames(now.instant, listener, from, bytes, kind_of) {
            self.history.count_output(now.instant, &self.cx.state, &output);
            if let Output::Uplink(rx) = output {
                self.hand_in_reception(now, waited, rx);
            } else {
                self.handle_output(now, output);
            }
        }
    }

    fn hand_in_reception(&mut self, now: Now, (arrived, waited): (WallTime, Duration), rx: Uplink) {
        let is_data = dev_addr_of(&rx).is_some();
        if waited < if is_data { ANSWERABLE_FOR } else { JOIN_ANSWERABLE_FOR } {
            let rx = Uplink { received_at: now.instant.saturating_sub(waited), ..rx };
            self.receive(Now { wall: arrived, ..now }, &rx, Arrival::Live);
        } else {
            self.receive(now, &rx, Arrival::Waited(arrived));
        }
    }

    fn verify_again(&mut self, now: Now, arrived: WallTime, rx: &Uplink, news: Option<&[News]>) {
        let Some(dev_addr) = dev_addr_of(rx) else { return };
        let (mac, devices) = self.cx.mac_with_view(now);
        let awaits_session = match meaning(&devices, news, (arrived, dev_addr, rx)) {
            Meaning::Nothing => true,
            Meaning::Outdated => false,
            Meaning::MayVerify => match mac.retry_uplink(now, &devices, rx, arrived) {
                Err(UplinkError::Overloaded) => {
                    self.keep_for_room(now, arrived, rx);
                    return;
                }
                result => result.is_err_and(|error| error.awaits_session()),
            },
        };
        if awaits_session && !self.cx.inbox.is_in_vain(now.instant, now.wall.since(arrived)) {
            self.keep_for_session(now, arrived, rx);
        }
    }
}

fn dev_addr_of(rx: &Uplink) -> Option<DevAddr> {
    let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return None };
    Some(frame.dev_addr)
}
