//! Passive roaming: this network's devices at the gateways of partners, and theirs at its own.
//!
//! | file | what it decides |
//! |---|---|
//! | `serving` | turns a partner's uplink into receptions, and an answer into a message |
//! | `collecting` | gathers the copies of a visitor's frame on one node |
//! | `forwarding` | gives that frame to its network, and keeps the roaming sessions |
//! | `transmitting` | sends the downlink that comes back |
//! | `requests`, `calls` | the partner's requests to this node, and this node's to the partner |
//! | `usage` | counts frames and air time, and reports them to the log |
//!
//! Only the partners and their usage are replicated. All else lasts for one frame, or can be asked
//! for again, so roaming goes on without a quorum. A [`Ticket`] names the node that knows a frame,
//! because the next message about it can reach any other.

mod calls;
mod collecting;
mod expiring;
mod forwarding;
mod peer_message;
mod requests;
mod serving;
mod transmitting;
mod usage;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use backend_interfaces::roaming::{Answer, ResultCode};
use clock::{Duration, Instant, Now, WallTime};
use integration::roaming::Settings;
use lorawan::{DevEui, NetId, Uplink};
use mac::{NodeId, RequestId, UplinkError};
use minicbor::{Decode, Encode};
use reports::WatchLine;

pub(crate) use self::peer_message::RoamingMessage;
pub use self::requests::RoamingResponse;
pub(crate) use self::serving::receptions_of;
use crate::NetworkSettings;
use crate::context::Context;

/// How long an uplink can be answered. RX2 opens after 16 s at the latest.
const ANSWERABLE_FOR: Duration = Duration::from_secs(17);
/// Copies of a frame that are closer together are of one transmission.
const COPIES_WITHIN: Duration = Duration::from_secs(1);

/// Names something that one node remembers. It cannot be guessed, so it can serve as a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Ticket {
    #[n(0)]
    node: NodeId,
    #[n(1)]
    id: RequestId,
}

impl Ticket {
    fn draw(cx: &mut Context) -> Self {
        Self { node: cx.node, id: RequestId(cx.random_bytes()) }
    }

    fn to_bytes(self) -> Vec<u8> {
        [&self.node.0.to_be_bytes()[..], &self.id.0].concat()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (node, id) = bytes.split_first_chunk()?;
        Some(Self { node: NodeId(u64::from_be_bytes(*node)), id: RequestId(id.try_into().ok()?) })
    }
}

/// The state of passive roaming on one node.
pub(crate) struct Roaming {
    network: Arc<NetworkSettings>,
    /// The opened settings of each partner, with their version.
    settings: BTreeMap<NetId, (WallTime, Arc<Settings>)>,
    requests: requests::OpenRequests,
    calls: calls::Calls,
    serving: serving::Serving,
    collecting: collecting::Collecting,
    forwarding: forwarding::Forwarding,
    transmitting: transmitting::Transmitting,
    usage: usage::UsageCounts,
    /// The join-requests that have turned out to be of no partner.
    unclaimed: Vec<(Uplink, UplinkError)>,
    /// For the live view: what has become of the forwarded frames.
    lines: VecDeque<WatchLine>,
}

impl Roaming {
    pub(crate) fn new(network: Arc<NetworkSettings>, dedup: Duration) -> Self {
        Self {
            network,
            settings: BTreeMap::new(),
            requests: requests::OpenRequests::default(),
            calls: calls::Calls::default(),
            serving: serving::Serving::default(),
            collecting: collecting::Collecting::new(dedup),
            forwarding: forwarding::Forwarding::default(),
            transmitting: transmitting::Transmitting::default(),
            usage: usage::UsageCounts::default(),
            unclaimed: Vec::new(),
            lines: VecDeque::new(),
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let deadlines = [
            self.requests.next_deadline(),
            self.calls.next_deadline(),
            self.collecting.next_deadline(),
            self.forwarding.next_deadline(),
            self.usage.report_at,
        ];
        deadlines.into_iter().flatten().min().map(|at| (at, "roaming"))
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, now: Now) {
        self.release_held_answers(cx, now);
        self.end_overdue_requests(cx, now);
        self.end_overdue_calls(cx, now);
        self.close_due_windows(cx, now);
        self.repeat_due_uplinks(cx, now);
        if self.usage.report_at.is_some_and(|at| at <= now.instant) {
            self.report_usage(cx, now);
        }
    }

    /// Returns whether a stop of the node would now lose a frame.
    pub(crate) fn is_busy(&self) -> bool {
        self.collecting.next_deadline().or(self.calls.next_deadline()).is_some()
            || self.forwarding.next_deadline().is_some()
            || self.requests.holds_answers()
    }

    /// Returns a frame that was taken for a visitor's, and is to be reported as refused after all.
    pub(crate) fn poll_unclaimed(&mut self) -> Option<(Uplink, UplinkError)> {
        self.unclaimed.pop()
    }

    pub(crate) fn poll_line(&mut self) -> Option<WatchLine> {
        self.lines.pop_front()
    }

    /// Returns `None` if the partner is deleted, or this node has another data key.
    fn settings_of(&mut self, cx: &Context, net_id: NetId) -> Option<Arc<Settings>> {
        let partner = cx.state.partner(net_id)?;
        if self.settings.get(&net_id).is_none_or(|(version, _)| *version != partner.updated_at) {
            let opened = Arc::new(Settings::open(&cx.vault, partner)?);
            self.settings.retain(|other, _| cx.state.partner(*other).is_some());
            self.settings.insert(net_id, (partner.updated_at, opened));
        }
        self.settings.get(&net_id).map(|(_, settings)| Arc::clone(settings))
    }

    /// Answers a HomeNSReq. This network is the join server of the devices whose root keys it has.
    /// A device that may not roam is refused at its join-request, which the operator then sees.
    pub(crate) fn home_network(&self, cx: &Context, dev_eui: DevEui) -> Answer {
        match cx.state.device(dev_eui).is_some() {
            true => Answer { home_net_id: Some(self.network.net_id), ..Answer::success() },
            false => Answer::new(ResultCode::UnknownDevEui, ""),
        }
    }
}
