//! Has a join server answer a device whose root keys this server lacks.
//!
//! ```text
//! join-request -> window 200 ms -> JoinReq -> JoinAns -> log -> join-accept
//! ```
//!
//! Only the join server can check the MIC, so nothing reaches the log before it has agreed. It
//! refuses a second JoinReq for a frame as a replay. So only the device's owner asks, and a node
//! that has forwarded the frame takes it back only if it loses the owner.
//!
//! Source: LoRaWAN Backend Interfaces 1.0, "Activation at Home".

use backend_interfaces::{AnswerError, JoinAns, JoinReq};
use clock::{Duration, Instant, Now};
use lorawan::{JOIN_ACCEPT_DELAY1, JoinNonce, RX2_AFTER_RX1};
use planted_bugs::Bug;
use rand_chacha::rand_core::Rng as _;

use super::join::Offer;
use crate::machine::Mac;
use crate::machine::effect::Effect;
use crate::machine::error::UplinkError;
use crate::machine::flow::{Flow, JoinFlow, JoinRequest, Pending, Stage};
use crate::machine::views::Devices;
use crate::{AcceptJoin, OutsideJoin, RequestId, SessionKeys};

/// How long a join-request waits for a quorum, such as during an election. Without one, the answer
/// could not be committed, and would only use up the nonce that the majority may be asking about.
const QUORUM_WAIT: Duration = Duration::from_secs(3);
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// How long the late copies of a request that has failed cause no further call.
const FAILURE_KEPT: Duration = Duration::from_secs(30);
/// Length of a join-accept without a CFList, in bytes.
const SHORT_ACCEPT_LEN: usize = 17;

/// Why a join server has given a device no session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinServerFailure {
    /// The frame is a rejoin-request.
    #[error("a rejoin-request is not passed on to a join server")]
    Rejoin,
    /// This node could not commit the answer.
    #[error("the join server is not asked while this node has no quorum")]
    NoQuorum,
    /// More join-requests name the device than it can have sent.
    #[error("the join server is not asked, because too many join-requests name this device")]
    DeviceLimit,
    /// The join server's limit on calls is reached.
    #[error("the join server is not asked, because its limit on calls is reached")]
    ServerLimit,
    /// No response has come in time, for this reason.
    #[error("the join server has not answered: {0}")]
    Unanswered(String),
    /// The response is a refusal, or is of no use.
    #[error("the join server {0}")]
    Answer(#[from] AnswerError),
}

impl JoinServerFailure {
    /// The value of the metric label `reason` for this failure.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Rejoin => "join_server_rejoin",
            Self::NoQuorum => "join_server_no_quorum",
            Self::DeviceLimit | Self::ServerLimit => "join_server_limit",
            Self::Unanswered(_) => "join_server_unanswered",
            Self::Answer(AnswerError::Refused { .. }) => "join_server_refused",
            Self::Answer(_) => "join_server_bad_answer",
        }
    }

    /// Returns what an operator can do about it.
    #[must_use]
    pub fn remedy(&self) -> Option<&'static str> {
        Some(match self {
            Self::Rejoin | Self::DeviceLimit => return None,
            Self::NoQuorum => "bring the majority back",
            Self::ServerLimit => "raise --calls-per-second with `tern join-server update`",
            Self::Answer(AnswerError::Refused { .. }) => {
                "check the device at the join server, and that this NetID may activate it"
            }
            Self::Answer(AnswerError::Key(..)) => "set its KEK with `tern join-server set-kek`",
            Self::Unanswered(_) | Self::Answer(_) => "check it with `tern join-server test`",
        })
    }
}

impl Flow {
    /// Returns whether it is a join-request that a join server must answer.
    pub(crate) fn is_outside_join(&self) -> bool {
        self.body.join().is_some_and(|body| body.is_outside)
    }

    /// Returns until when a node that has forwarded this frame leaves it to the owner, if it is an
    /// outside join.
    pub(crate) fn left_to_owner_until(&self) -> Option<Instant> {
        let is_left = self.is_outside_join() && !planted_bugs::planted(Bug::JoinServerAskedTwice);
        is_left.then(|| self.opened_at + JOIN_ACCEPT_DELAY1 + RX2_AFTER_RX1)
    }
}

impl Mac {
    /// Asks the join server about a join-request whose deduplication window is over.
    pub(crate) fn ask_join_server(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
    ) {
        let JoinRequest { dev_eui, join_eui, .. } = flow.body.request;
        if self.buffer.quorum_since.is_none() {
            if now.instant >= flow.opened_at + QUORUM_WAIT {
                return self.fail_outside_join(now, flow, JoinServerFailure::NoQuorum);
            }
            (flow.stage, flow.deadline) = (Stage::Collecting, now.instant + LOOK_AGAIN);
            return;
        }
        let offer = match self.offer(devices, flow, None, true) {
            Ok(offer) => offer,
            Err(error) => return self.refuse(now, flow, error),
        };
        let question = JoinReq {
            net_id: self.config.net_id,
            join_eui,
            transaction_id: self.rng.next_u32(),
            mac_version: offer.mac_version.as_str(),
            phy_payload: flow.frame.to_vec(),
            dev_eui,
            dev_addr: offer.fields.dev_addr,
            dl_settings: offer.fields.dl_settings(),
            rx_delay: offer.fields.rx_delay,
            cf_list: offer.fields.cf_list.map(|list| list.encode()),
        };
        let request = self.draw_request();
        let last_window = JOIN_ACCEPT_DELAY1 + RX2_AFTER_RX1;
        flow.deadline = flow.opened_at + last_window.saturating_sub(self.config.gateway_delay);
        flow.stage = Stage::Asking { request, offer: Box::new(offer) };
        flow.pending.push(Pending::Request(request));
        self.effects.push_back(Effect::AskJoinServer { request, question: Box::new(question) });
    }

    /// Call this with the outcome of an [`Effect::AskJoinServer`]. Returns false if it comes too
    /// late, or a second time.
    pub fn handle_join_answer(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        answer: Result<JoinAns, JoinServerFailure>,
    ) -> bool {
        let id = self.flows.of_pending(Pending::Request(request));
        let taken = self.change_join_flow(id, |mac, flow| {
            let Stage::Asking { request: asked, offer } = &flow.stage else { return false };
            match answer {
                _ if *asked != request => return false,
                Ok(answer) => match mac.outside_join(devices, flow, offer, &answer) {
                    Ok(join) => {
                        mac.commit_join(now, devices, flow, join, answer.phy_payload.into())
                    }
                    Err(error) => mac.refuse(now, flow, error),
                },
                Err(failure) => mac.fail_outside_join(now, flow, failure),
            }
            true
        });
        taken == Some(true)
    }

    fn outside_join(
        &mut self,
        devices: &impl Devices,
        flow: &JoinFlow,
        offer: &Offer,
        answer: &JoinAns,
    ) -> Result<AcceptJoin, UplinkError> {
        let [f_nwk_s_int, s_nwk_s_int, nwk_s_enc] = answer.network_keys.clone();
        let app_s = answer.app_s_key.clone().ok();
        let keys = SessionKeys { f_nwk_s_int, s_nwk_s_int, nwk_s_enc, app_s };
        let mut join = self.accept_of(devices, flow, offer, JoinNonce::default(), &keys)?;
        join.outside = Some(OutsideJoin { context: answer.app_s_key.clone().err().map(Box::new) });
        // The join server has left the CFList out, so the device must get its channels later.
        if answer.phy_payload.len() == SHORT_ACCEPT_LEN {
            join.extra_channels_hz.clear();
        }
        Ok(join)
    }

    /// Ends a join-request whose last receive window is too near to wait for the join server.
    pub(crate) fn stop_asking(&mut self, now: Now, flow: &mut Flow) {
        let why = "the receive windows are over".to_owned();
        self.fail_outside_join(now, flow, JoinServerFailure::Unanswered(why));
    }

    fn fail_outside_join(&mut self, now: Now, flow: &mut Flow, failure: JoinServerFailure) {
        let is_asked =
            matches!(failure, JoinServerFailure::Unanswered(_) | JoinServerFailure::Answer(_));
        let error =
            UplinkError::JoinServer { dev_eui: flow.key.dev_eui(), failure: failure.into() };
        self.refuse(now, flow, error);
        // The limit on calls bounds the number of these flows.
        if is_asked {
            flow.deadline = now.instant + FAILURE_KEPT;
        }
    }
}
