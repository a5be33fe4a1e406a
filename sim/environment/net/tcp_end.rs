//! Simulates TCP connections. Lost segments are retransmitted, so the receiver gets all bytes in
//! order.
//!
//! A connection consists of two endpoints and one byte stream (a `Pipe`) in each direction. Each
//! byte stream is sent over the link as numbered segments. The sender retransmits a lost segment
//! with exponential backoff. A writer blocks when the amount of data that the peer has not read yet
//! reaches [`WINDOW`] bytes. If a host loses power, it stops sending on all of its connections. The
//! peer only notices the power loss when the rebooted host responds with a reset, or when
//! retransmissions time out.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use madsim::task::NodeId;

use super::queue::Scheduled;
use super::{Damage, Death, Inner};

/// The TCP window: the maximum number of unread bytes in one direction of a connection.
pub(super) const WINDOW: usize = 64 * 1024;
/// Maximum number of connections waiting to be accepted by a listening socket. If the backlog is
/// full, the connecting host retries later.
const BACKLOG_BOUND: usize = 128;
/// Delay before the first retransmission of a lost segment. The delay doubles with each
/// retransmission, up to [`RESEND_MAX`].
const RESEND_MIN: Duration = Duration::from_millis(200);
const RESEND_MAX: Duration = Duration::from_secs(10);
/// Maximum number of attempts to send one segment. If the last attempt is lost too, the connection
/// fails.
const TRIES_MAX: u32 = 13;
/// Total duration of all [`TRIES_MAX`] attempts to send a segment: 72.6 s.
pub(super) const PATIENCE: Duration = Duration::from_millis(72_600);
/// Combined length of the headers of a TCP segment, in bytes.
const HEADER_LEN: usize = 60;

/// Returns how long the sender waits before it retransmits a segment. `tries` is the number of
/// failed attempts so far, at least 1.
fn resend_after(tries: u32) -> Duration {
    RESEND_MIN.saturating_mul(1 << (tries - 1)).min(RESEND_MAX)
}

/// Identifies an endpoint of a connection: 0 is the client, which initiated the connection, and 1
/// is the server.
pub(super) type Side = usize;

pub(super) fn other(side: Side) -> Side {
    1 - side
}

/// The content of a TCP segment.
#[derive(Clone, Debug)]
pub(super) enum Body {
    /// Requests a connection to this port (SYN).
    Open(u16),
    /// The server's response when it accepts a connection (SYN-ACK).
    Opened,
    /// A chunk of payload, with the segment's sequence number.
    Data(u64, Bytes),
    /// The end of the stream (FIN), with the segment's sequence number.
    End(u64),
    /// Notifies the peer that the connection is closed or unknown (RST). An RST segment is never
    /// retransmitted.
    Reset,
}

/// A TCP segment in transit between the two endpoints of a connection.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) connection: u64,
    /// The endpoint that sends this segment.
    pub(super) side: Side,
    pub(super) body: Body,
    tries: u32,
    cuts: u64,
}

impl Segment {
    pub(super) fn new(connection: u64, side: Side, body: Body) -> Self {
        Self { connection, side, body, tries: 0, cuts: 0 }
    }

    fn len(&self) -> usize {
        match &self.body {
            Body::Data(_, payload) => HEADER_LEN + payload.len(),
            Body::Open(_) | Body::Opened | Body::End(_) | Body::Reset => HEADER_LEN,
        }
    }
}

/// The state of one endpoint of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndState {
    /// This host has sent a connection request and is waiting for the response.
    Opening,
    /// The connection is established and can be used.
    Open,
    /// The task that owned this endpoint has dropped it.
    Closed,
    /// The host of this endpoint has died.
    Dead,
    /// The connection has failed, and this error is reported to the task that owns the endpoint.
    Failed(io::ErrorKind),
}

/// One endpoint of a TCP connection.
#[derive(Debug)]
pub(super) struct End {
    pub(super) node: NodeId,
    pub(super) address: SocketAddr,
    pub(super) state: EndState,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

impl End {
    pub(super) fn new(node: NodeId, address: SocketAddr, state: EndState) -> Self {
        Self { node, address, state, reader: None, writer: None }
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    fn is_gone(&self) -> bool {
        match self.state {
            EndState::Closed | EndState::Dead | EndState::Failed(_) => true,
            EndState::Opening | EndState::Open => false,
        }
    }
}

/// One direction of a TCP connection.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    /// When each segment was written that is not wholly read yet.
    pub(super) written_at: VecDeque<Duration>,
    /// Sequence number of the next TCP segment that the writer will send.
    sent: u64,
    /// Sequence number of the next TCP segment that the receiver expects.
    arrived: u64,
    /// Segments that arrived out of order, buffered until the missing earlier segments arrive.
    /// `None` represents the end of the stream (FIN).
    early: BTreeMap<u64, Option<Bytes>>,
    /// Number of sent bytes that the receiving task has not read yet.
    pub(super) outstanding: usize,
    pub(super) ready: VecDeque<Bytes>,
    /// Whether the writer has declared that it will send no more bytes.
    pub(super) ended: bool,
    /// Whether the entire stream has arrived, including its end marker.
    pub(super) complete: bool,
    /// True if a TCP segment has been lost permanently. The connection will then time out.
    doomed: bool,
}

impl Pipe {
    pub(super) fn next_number(&mut self) -> u64 {
        self.sent += 1;
        self.sent - 1
    }

    fn take_in(&mut self, number: u64, payload: Option<Bytes>) {
        if number >= self.arrived {
            self.early.insert(number, payload);
        }
        while let Some(payload) = self.early.remove(&self.arrived) {
            self.arrived += 1;
            match payload {
                Some(payload) => self.ready.push_back(payload),
                None => self.complete = true,
            }
        }
    }
}

/// A TCP connection. `pipes[side]` contains the data that `ends[side]` has sent.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) ends: [End; 2],
    pub(super) pipes: [Pipe; 2],
}

impl Connection {
    fn wake(&mut self) {
        self.ends.iter_mut().for_each(End::wake);
    }
}

/// A port on which a socket listens for connections.
#[derive(Debug)]
pub(super) struct Backlog {
    /// ID of the listening socket that owns the port.
    pub(super) owner: u64,
    /// IDs of the connections that the listening socket has not accepted yet.
    pub(super) ready: VecDeque<u64>,
    pub(super) waiting: Option<Waker>,
}

impl Inner {
    /// Sends a TCP segment to the peer. If the link loses the segment, this function schedules a
    /// retransmission.
    pub(super) fn transmit(&mut self, now: Duration, mut segment: Segment) {
        let Some(connection) = self.connections.get(&segment.connection) else { return };
        let end = &connection.ends[segment.side];
        let reset = matches!(segment.body, Body::Reset);
        if matches!(end.state, EndState::Dead | EndState::Failed(_)) && !reset {
            return;
        }
        let (from, to) = (end.node, connection.ends[other(segment.side)].node);
        let link = self.link(from, to);
        let fate = link.fate(now, segment.len());
        segment.cuts = link.cuts;
        if link.stalled {
            self.taps.damage(from, to, Damage::Lost);
            return self.vanish(now, &segment);
        }
        match fate.arrivals[0] {
            Some(at) if fate.flipped.is_none() => self.schedule(at, Scheduled::Segment(segment)),
            Some(_) | None => self.retry(now, segment),
        }
    }

    fn retry(&mut self, now: Duration, mut segment: Segment) {
        if matches!(segment.body, Body::Reset) {
            return;
        }
        self.counts.resent += 1;
        segment.tries += 1;
        if segment.tries >= TRIES_MAX {
            self.fail(segment.connection, segment.side, io::ErrorKind::TimedOut);
            return;
        }
        let delay = resend_after(segment.tries);
        if let Some(connection) = self.connections.get(&segment.connection) {
            let [from, to] =
                [segment.side, other(segment.side)].map(|side| connection.ends[side].node);
            self.taps.damage(from, to, Damage::Delayed(delay));
        }
        self.schedule(now + delay, Scheduled::Retry(segment));
    }

    /// Silently drops a TCP segment on a stalled link. A stall is a simulated fault that discards
    /// all TCP traffic on the link. The sender does not notice the loss, and never retransmits the
    /// segment. The connection times out after [`PATIENCE`].
    fn vanish(&mut self, now: Duration, segment: &Segment) {
        let (id, side) = (segment.connection, segment.side);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let awaited = !matches!(segment.body, Body::Reset);
        if awaited && !std::mem::replace(&mut connection.pipes[side].doomed, true) {
            self.schedule(
                now + PATIENCE,
                Scheduled::GiveUp { connection: id, side, opening: false },
            );
        }
    }

    /// Handles a TCP timeout: the endpoint that has waited too long for its peer fails with
    /// `TimedOut`.
    pub(super) fn give_up(&mut self, id: u64, side: Side, opening: bool) {
        let Some(connection) = self.connections.get(&id) else { return };
        if !opening || connection.ends[side].state == EndState::Opening {
            self.fail(id, side, io::ErrorKind::TimedOut);
        }
    }

    /// Resets every connection between this host and other hosts, at both ends. Returns the number
    /// of reset connections.
    pub(super) fn reset_streams(&mut self, node: NodeId) -> usize {
        let concerned = |connection: &Connection| {
            let [caller, callee] = connection.ends.each_ref().map(|end| end.node == node);
            caller != callee && !connection.ends.iter().all(End::is_gone)
        };
        let all = self.connections.iter();
        let ids: Vec<u64> = all.filter(|(_, c)| concerned(c)).map(|(id, _)| *id).collect();
        for &id in &ids {
            for side in [0, 1] {
                self.reset(id, side);
            }
        }
        ids.len()
    }

    /// Makes one endpoint of a connection fail because it has received a reset.
    fn reset(&mut self, id: u64, side: Side) {
        let Some(connection) = self.connections.get(&id) else { return };
        let kind = match connection.ends[side].state {
            EndState::Opening => io::ErrorKind::ConnectionRefused,
            EndState::Open | EndState::Closed | EndState::Dead | EndState::Failed(_) => {
                io::ErrorKind::ConnectionReset
            }
        };
        self.fail(id, side, kind);
    }

    /// Makes one endpoint of a connection fail with an error.
    fn fail(&mut self, id: u64, side: Side, kind: io::ErrorKind) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = &mut connection.ends[side];
        if !end.is_gone() {
            end.state = EndState::Failed(kind);
            self.counts.reset += 1;
            connection.wake();
        }
        self.forget_if_over(id);
    }

    /// Frees the state of a TCP connection when both the client and the server have finished with
    /// it.
    fn forget_if_over(&mut self, id: u64) {
        let Some(connection) = self.connections.get(&id) else { return };
        let [caller, callee] = connection.ends.each_ref().map(|end| end.state);
        let left = |state| matches!(state, EndState::Closed | EndState::Dead);
        // If the connection was never accepted, the server has no socket, so do not wait for the
        // server to close one. In that case, free the connection's state as soon as the client has
        // closed its socket.
        let never = matches!(callee, EndState::Opening)
            || callee == EndState::Failed(io::ErrorKind::ConnectionRefused);
        if left(caller) && (left(callee) || never) {
            self.connections.remove(&id);
        }
    }

    fn answer(&mut self, now: Duration, segment: &Segment, body: Body) {
        self.transmit(now, Segment::new(segment.connection, other(segment.side), body));
    }

    /// Handles a TCP segment that has arrived at its destination host.
    pub(super) fn arrive(&mut self, now: Duration, segment: Segment) {
        let Some(connection) = self.connections.get(&segment.connection) else { return };
        let side = other(segment.side);
        let (from, to) = (connection.ends[segment.side].node, connection.ends[side].node);
        let state = connection.ends[side].state;
        let link = self.link(from, to);
        if link.stalled {
            return self.vanish(now, &segment);
        }
        if link.is_cut() || link.cuts != segment.cuts {
            return self.retry(now, segment);
        }
        if !self.hosts.get(&to).is_some_and(|host| host.up) {
            return self.retry(now, segment);
        }
        self.counts.segments += 1;
        match (&segment.body, state) {
            (Body::Reset, _) => self.reset(segment.connection, side),
            (Body::Open(port), EndState::Opening) => self.called(now, *port, segment),
            (Body::Open(_), _) => {}
            (Body::Opened, EndState::Opening) => self.opened(segment.connection, side),
            (Body::Opened, EndState::Open) => {}
            // The network can reorder packets, so the client might receive the server's first data
            // before the SYN-ACK. Receiving data from the server implies that the server has
            // accepted the connection.
            (Body::Data(number, payload), EndState::Open | EndState::Opening) => {
                self.opened(segment.connection, side);
                self.take_in(&segment, *number, Some(payload.clone()));
            }
            (Body::End(number), EndState::Open | EndState::Opening) => {
                self.opened(segment.connection, side);
                self.take_in(&segment, *number, None);
            }
            (Body::End(_), EndState::Closed) => {}
            (
                Body::Opened | Body::Data(..) | Body::End(_),
                EndState::Closed | EndState::Dead | EndState::Failed(_),
            ) => self.answer(now, &segment, Body::Reset),
        }
    }

    fn take_in(&mut self, segment: &Segment, number: u64, payload: Option<Bytes>) {
        let Some(connection) = self.connections.get_mut(&segment.connection) else { return };
        connection.pipes[segment.side].take_in(number, payload);
        connection.ends[other(segment.side)].wake();
    }

    /// Handles an incoming connection request on the server side.
    fn called(&mut self, now: Duration, port: u16, segment: Segment) {
        let Some(connection) = self.connections.get_mut(&segment.connection) else { return };
        let node = connection.ends[1].node;
        let Some(backlog) = self.listeners.get_mut(&(node, port)) else {
            return self.answer(now, &segment, Body::Reset);
        };
        if backlog.ready.len() >= BACKLOG_BOUND {
            return self.retry(now, segment);
        }
        connection.ends[1].state = EndState::Open;
        backlog.ready.push_back(segment.connection);
        if let Some(waiting) = backlog.waiting.take() {
            waiting.wake();
        }
        self.answer(now, &segment, Body::Opened);
    }

    fn opened(&mut self, id: u64, side: Side) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.ends[side].state = EndState::Open;
            connection.ends[side].wake();
        }
    }

    /// Shuts down the sending direction of one endpoint of a connection. Bytes that were already
    /// written are still delivered to the peer.
    pub(super) fn finish(&mut self, now: Duration, id: u64, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let pipe = &mut connection.pipes[side];
        if !std::mem::replace(&mut pipe.ended, true) {
            let number = pipe.next_number();
            self.transmit(now, Segment::new(id, side, Body::End(number)));
        }
    }

    /// Closes an endpoint of a connection after its owning task has dropped it.
    pub(super) fn close(&mut self, now: Duration, id: u64, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        if connection.ends[side].is_gone() {
            if connection.ends[side].state != EndState::Dead {
                connection.ends[side].state = EndState::Closed;
            }
            return self.forget_if_over(id);
        }
        let unread = !connection.pipes[other(side)].ready.is_empty();
        if unread || connection.ends[side].state == EndState::Opening {
            // Like a real kernel, send a reset if the task has not read all received bytes.
            connection.ends[side].state = EndState::Closed;
            self.transmit(now, Segment::new(id, side, Body::Reset));
        } else {
            self.finish(now, id, side);
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.ends[side].state = EndState::Closed;
            }
        }
        self.forget_if_over(id);
    }

    /// Closes all listening sockets and connections of a host that has died.
    pub(super) fn close_host(&mut self, now: Duration, node: NodeId) {
        self.listeners.retain(|&(owner, _), _| owner != node);
        let death = self.hosts.get(&node).map_or(Death::default(), |host| host.death);
        let left = |end: &End| matches!(end.state, EndState::Closed | EndState::Dead);
        let ends: Vec<(u64, Side)> = self
            .connections
            .iter()
            .flat_map(|(&id, connection)| [0, 1].map(|side| (id, side, &connection.ends[side])))
            .filter(|(_, _, end)| end.node == node && !left(end))
            .map(|(id, side, _)| (id, side))
            .collect();
        for (id, side) in ends {
            let in_use = |c: &Connection| !c.ends[side].is_gone();
            if death == Death::Process && self.connections.get(&id).is_some_and(in_use) {
                self.transmit(now, Segment::new(id, side, Body::Reset));
            }
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.ends[side].state = EndState::Dead;
            }
            self.forget_if_over(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_is_as_long_as_all_tries() {
        assert_eq!((1..TRIES_MAX).map(resend_after).sum::<Duration>(), PATIENCE);
    }
}
