//! A downlink that is ready to be sent, and its frame counter.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::Instant;
use lorawan::{DevAddr, DevEui};

use super::candidates::Candidate;
use crate::machine::Mac;
use crate::machine::answer::downlink::DownlinkContent;
use crate::machine::effect::CounterKind;
use crate::machine::relay::wrap::Carrier;
use crate::machine::schedule::airtime::Priority;
use crate::{DeviceSession, FCntRange, SessionEpoch};

/// Identifies a data downlink by its session and frame counter, so that its outcome can be recorded
/// in the Raft log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FCntDown {
    pub(crate) epoch: SessionEpoch,
    pub(crate) kind: CounterKind,
    /// The cluster reserves downlink frame counters for a node in ranges. This field identifies the
    /// range that contains `f_cnt_down`.
    pub(crate) owner_epoch: u32,
    pub(crate) f_cnt_down: u32,
    pub(crate) item_id: Option<[u8; 16]>,
    /// See [`crate::RecordTxAck::requeue_for`]. `None` without an item, and for a resend, whose
    /// item might have left before.
    pub(crate) requeue_for: Option<u32>,
    /// Whether this downlink is a resend of one that this node sent earlier. A resent downlink
    /// needs no disk write, because its frame counter was recorded the first time.
    pub(crate) is_repeat: bool,
    /// Whether the successful transmission of this downlink has already been reported to the
    /// cluster.
    pub(crate) reported: bool,
}

/// A frame that is ready to be sent. The bytes of the frame never change.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) dev_eui: DevEui,
    /// The device address in the frame; `None` for a join-accept.
    pub(crate) dev_addr: Option<DevAddr>,
    pub(crate) bytes: Bytes,
    /// The downlink's frame counter and related details; `None` for a join-accept.
    pub(crate) counter: Option<FCntDown>,
    pub(crate) priority: Priority,
    /// The gateways and receive windows that can carry the frame, best first.
    pub(crate) candidates: VecDeque<Candidate>,
    /// Set if `dev_addr` and `bytes` are those of a downlink to the device's relay.
    pub(crate) carrier: Option<Carrier>,
}

impl Outgoing {
    /// Returns the counters that the frame uses, each with its device.
    pub(super) fn counters(&self) -> impl Iterator<Item = (DevEui, FCntDown)> + use<> {
        let of_relay = self.carrier.as_ref().map(|carrier| (carrier.relay, carrier.counter));
        self.counter.map(|counter| (self.dev_eui, counter)).into_iter().chain(of_relay)
    }

    /// The latest time at which this node can ask any gateway to send the downlink.
    pub(crate) fn latest(&self) -> Instant {
        self.candidates.iter().map(|one| one.latest).max().unwrap_or_default()
    }
}

impl Mac {
    /// Takes the frame counter for a new downlink; `None` if this node has none left.
    pub(crate) fn take_f_cnt(
        &mut self,
        dev_eui: DevEui,
        session: &DeviceSession,
        content: &DownlinkContent,
        uplink_f_cnt: Option<u32>,
    ) -> Option<FCntDown> {
        let item_id = content.item.as_ref().map(|item| item.item_id);
        let counts_apart = item_id.is_some() && session.has_a_f_cnt_down();
        let counter = self.take_f_cnt_of_kind(dev_eui, session, counts_apart, content.a_range)?;
        Some(FCntDown { item_id, requeue_for: item_id.and(uplink_f_cnt), ..counter })
    }

    /// Takes an AFCntDown if `counts_apart` is set, and else an NFCntDown.
    ///
    /// * `a_range`: the AFCntDown that the cluster has reserved for this downlink.
    pub(crate) fn take_f_cnt_of_kind(
        &mut self,
        dev_eui: DevEui,
        session: &DeviceSession,
        counts_apart: bool,
        a_range: Option<FCntRange>,
    ) -> Option<FCntDown> {
        let epoch = session.epoch;
        let (kind, (f_cnt_down, range)) = match counts_apart {
            true => {
                let taken = match a_range {
                    Some(range) => self.a_f_cnts.take_assigned(dev_eui, epoch, range),
                    None => self.a_f_cnts.allocate(dev_eui, epoch),
                };
                (CounterKind::Application, taken?)
            }
            false => (CounterKind::Network, self.f_cnts.allocate(dev_eui, epoch)?),
        };
        Some(FCntDown {
            epoch,
            kind,
            owner_epoch: range.owner_epoch,
            f_cnt_down,
            item_id: None,
            requeue_for: None,
            is_repeat: false,
            reported: false,
        })
    }

    /// Returns false if this node has sent a higher value of the same counter.
    pub(super) fn is_in_order(&mut self, dev_eui: DevEui, counter: FCntDown) -> bool {
        let FCntDown { epoch, kind, f_cnt_down, .. } = counter;
        match kind {
            CounterKind::Network => self.f_cnts.may_send(dev_eui, epoch, f_cnt_down),
            CounterKind::Application => self.f_cnts.may_send_a(dev_eui, epoch, f_cnt_down),
        }
    }
}
