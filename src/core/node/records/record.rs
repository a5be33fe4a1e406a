//! The record of one frame: its trace, who may see it, and the values that filters compare.

use lorawan::{DevAddr, DevEui, Direction, Frame, GatewayEui};
use mac::{FrameOutcome, FrameTrace, UplinkError};
use reports::WatchLevel;
use reports::frame_text::VALUES_MAX;
use reports::question::Selection;
use reports::{FrameKind, FrameResult};
use store::model::LatestValue;
use store::{Id, State};

use crate::live_view;

#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) trace: FrameTrace,
    /// The tenant that may see the record. It is fixed when the frame comes, so that a tenant that
    /// registers the DevEUI later does not see the payloads of another.
    pub(crate) tenant: Option<Id>,
    pub(crate) application: Option<Id>,
    /// The registered device that the frame is of, or whose DevEUI it has reversed.
    pub(crate) device: Option<DevEui>,
    pub(crate) kind: FrameKind,
    pub(crate) result: FrameResult,
    pub(crate) level: WatchLevel,
    pub(crate) dev_addr: Option<DevAddr>,
    /// The first values that the codec has decoded from it.
    pub(super) values: Vec<LatestValue>,
}

impl Record {
    pub(super) fn new(state: &State, mut trace: FrameTrace) -> Self {
        let (kind, mut dev_addr) = match Frame::parse(&trace.phy_payload) {
            Ok(Frame::JoinRequest(request)) => {
                trace.dev_eui = Some(request.fields.dev_eui);
                (FrameKind::Join, None)
            }
            Ok(Frame::Rejoin(request)) => {
                trace.dev_eui = Some(request.fields.dev_eui());
                (FrameKind::Join, None)
            }
            Ok(Frame::Data(data)) if data.direction == Direction::Up => {
                (FrameKind::Uplink, Some(data.dev_addr))
            }
            Err(_) if trace.content.is_some() => (FrameKind::Uplink, None),
            Ok(_) | Err(_) => (FrameKind::Other, None),
        };
        if let FrameOutcome::Joined { dev_addr: assigned } = trace.outcome {
            dev_addr = Some(assigned);
        }
        let mut dev_eui = trace.dev_eui;
        if let FrameOutcome::Refused(UplinkError::DevEuiReversed { registered, .. }) = trace.outcome
        {
            dev_eui = Some(registered);
        }
        let application = dev_eui.and_then(|id| state.device(id)).map(|one| one.application_id);
        let tenant = match application {
            Some(application) => state.tenant_of(application),
            // The payload of a device that has just been deleted is not for a gateway's tenant.
            None if trace.content.is_some() => None,
            None => gateway_of(&trace).and_then(|id| state.gateway(id)).map(|one| one.tenant_id),
        };
        let (result, level) = (result_of(&trace.outcome), level_of(&trace));
        let device = application.and(dev_eui);
        let values = values_of(state, &trace).unwrap_or_default();
        Self { trace, tenant, application, device, kind, result, level, dev_addr, values }
    }

    /// Returns the gateway with the best reception.
    pub(crate) fn gateway(&self) -> Option<GatewayEui> {
        gateway_of(&self.trace)
    }

    pub(super) fn is_copy_of(&self, other: &Self) -> bool {
        self.trace.phy_payload == other.trace.phy_payload
            && self.tenant == other.tenant
            && self.trace.outcome.reason() == other.trace.outcome.reason()
    }

    pub(super) fn matches(&self, selection: &Selection) -> bool {
        let is_heard_by = |id| {
            self.gateway() == Some(id) || self.trace.receptions.iter().any(|one| one.gateway == id)
        };
        selection.device.is_none_or(|id| self.trace.dev_eui == Some(id))
            && selection.application.is_none_or(|id| self.application == Some(Id(id)))
            && selection.dev_addr.is_none_or(|address| self.dev_addr == Some(address))
            && selection.kind.is_none_or(|kind| self.kind == kind)
            && selection.outcome.is_none_or(|result| self.result == result)
            && (!selection.problems || self.level == WatchLevel::Bad)
            && selection.gateway.is_none_or(is_heard_by)
    }
}

/// A record is written after the commit of its uplink, so the device's latest values have it.
fn values_of(state: &State, trace: &FrameTrace) -> Option<Vec<LatestValue>> {
    let FrameOutcome::Accepted { f_port, .. } = trace.outcome else { return None };
    let all = state.device(trace.dev_eui?)?.values.as_deref()?.all().iter();
    let own = all.filter(|one| one.at == trace.received_at && Some(one.f_port) == f_port);
    Some(own.take(VALUES_MAX).cloned().collect())
}

fn gateway_of(trace: &FrameTrace) -> Option<GatewayEui> {
    if let FrameOutcome::Refused(UplinkError::UnknownGateway { gateway }) = trace.outcome {
        return Some(gateway);
    }
    trace.receptions.first().map(|best| best.gateway)
}

const fn result_of(outcome: &FrameOutcome) -> FrameResult {
    match outcome {
        FrameOutcome::Accepted { .. } | FrameOutcome::Late { .. } | FrameOutcome::Joined { .. } => {
            FrameResult::Accepted
        }
        FrameOutcome::Buffered { .. } => FrameResult::Buffered,
        FrameOutcome::Repeated { .. }
        | FrameOutcome::Refused(UplinkError::LateCopy { .. } | UplinkError::RelayOnly { .. }) => {
            FrameResult::Repeated
        }
        FrameOutcome::Refused(
            UplinkError::UnknownGateway { .. }
            | UplinkError::UnknownDevAddr { .. }
            | UplinkError::UnknownDevEui { .. },
        ) => FrameResult::Unknown,
        FrameOutcome::Refused(_)
        | FrameOutcome::GivenUp
        | FrameOutcome::WrongPlan(_)
        | FrameOutcome::Sent { .. }
        | FrameOutcome::GatewayRefused { .. }
        | FrameOutcome::NotSent(_)
        | FrameOutcome::Deferred(_)
        | FrameOutcome::ItemUnsent => FrameResult::Refused,
    }
}

fn level_of(trace: &FrameTrace) -> WatchLevel {
    if trace.answer.as_ref().is_some_and(|answer| answer.failure.is_some()) {
        return WatchLevel::Bad;
    }
    match (&trace.outcome, trace.decided_after) {
        (FrameOutcome::Refused(error), None) => live_view::refusal_level(error),
        (outcome, _) => live_view::assess(outcome).1,
    }
}
