//! Returns a queue item to its queue if the downlink that was to carry it has not left.
//!
//! Only the node that asked for the item knows that it never left. That node reports it with a
//! [`RecordTxAck`] whose `requeue_for` is set.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use lorawan::TxStatus;

use crate::machine::Mac;
use crate::machine::effect::{Effect, FrameOutcome, NotSent};
use crate::machine::flow::DataFlow;
use crate::{PlanReply, RecordTxAck, RequestId};

/// Maximum number of overdue `PlanDownlink` proposals whose reply the node still awaits.
const OVERDUE_MAX: usize = 4_096;
/// Overdue proposals older than this make room first. Most of them were never committed.
const OVERDUE_OLD: Duration = Duration::from_secs(60);

/// The `PlanDownlink` proposals that got no reply before the last receive window, each with the
/// report to send if the reply still brings an item.
#[derive(Debug, Default)]
pub(crate) struct OverduePlans(BTreeMap<RequestId, (Instant, RecordTxAck)>);

impl OverduePlans {
    pub(crate) fn insert(&mut self, now: Instant, request: RequestId, flow: &DataFlow) {
        let Some(report) = unsent_report(flow) else { return };
        if self.0.len() >= OVERDUE_MAX {
            self.0.retain(|_, (since, _)| now.since(*since) < OVERDUE_OLD);
            // Free a quarter at once, so that the scan above stays rare.
            while self.0.len() > OVERDUE_MAX / 4 * 3 {
                self.0.pop_first();
            }
        }
        self.0.insert(request, (now, report));
    }
}

/// Builds the report that the answer to an uplink reached no gateway. Its item is still missing.
pub(super) fn unsent_report(flow: &DataFlow) -> Option<RecordTxAck> {
    let body = &flow.body;
    Some(RecordTxAck {
        dev_eui: body.accept.dev_eui,
        session_epoch: body.accept.session_epoch,
        f_cnt_down: 0,
        a_counter: false,
        item_id: None,
        status: Some(TxStatus::TooLate),
        gateway: flow.best_gateway()?,
        downlink_id: 0,
        frequency_hz: body.accept.frequency_hz,
        eirp_dbm: 0,
        modulation: body.accept.modulation,
        delay_s: 0,
        ping_slot: None,
        requeue_for: Some(body.accept.f_cnt),
    })
}

/// Completes a report with the item that `reply` brings. Returns `None` if it brings none.
pub(super) fn with_item(report: RecordTxAck, reply: &PlanReply) -> Option<RecordTxAck> {
    let PlanReply::Planned { item: Some(item), range, a_range, .. } = reply else { return None };
    let f_cnt_down = a_range.or(*range).map_or(0, |range| range.lo);
    Some(RecordTxAck {
        item_id: Some(item.item_id),
        f_cnt_down,
        a_counter: a_range.is_some(),
        ..report
    })
}

impl Mac {
    /// Gives back the item of a reply that came after the receive windows.
    pub(super) fn requeue_overdue(&mut self, now: Now, request: RequestId, reply: &PlanReply) {
        let overdue = self.overdue_plans.0.remove(&request);
        if let Some(report) = overdue.and_then(|(_, report)| with_item(report, reply)) {
            self.report(now, report);
        }
    }

    /// Tells the application of an item that waits because gateways have refused its windows.
    pub(crate) fn note_refused_window(&mut self, now: Now, record: &mut RecordTxAck) {
        if record.requeue_for.is_some() {
            // With the identifier of a request, `apply` would take it for a missed ping slot.
            record.downlink_id = 0;
            self.defer(now, record.dev_eui, NotSent::Refused, true);
        }
    }

    /// Proposes the outcome of a downlink, and repeats the proposal until it is committed.
    pub(crate) fn report(&mut self, now: Now, record: RecordTxAck) {
        if let Some(item_id) = record.item_id
            && record.status.is_some_and(|status| status != TxStatus::Ok)
        {
            // The item returns to its queue, or is reported as failed and may be queued anew. If a
            // retransmitted uplink got the cached frame, the item would leave twice.
            self.downlinks.forget_item(record.dev_eui, item_id);
            if record.requeue_for.is_some() {
                self.report_frame(now, record.dev_eui, None, FrameOutcome::ItemUnsent);
            }
        }
        if self.note_local_report(&record) {
            return;
        }
        let request = self.draw_request();
        self.records.insert(now.instant, request, record.clone());
        self.effects.push_back(Effect::Record { request, record });
    }
}
