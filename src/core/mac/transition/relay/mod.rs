//! Brings a relay, and an end device that uses one, to the settings and lists that are wanted.
//!
//! The session keeps the bytes of the last request that was accepted for each setting and each
//! entry. Whatever differs from them is requested, one entry of each list in a downlink. A new
//! session has accepted nothing, so a relay that joins anew gets everything again.
//!
//! Source: Lora-net/SWL2001, `relay_rx_mac_parser.c` and `relay_tx_mac_parser.c`. No answer is
//! sticky there.

pub(super) mod lists;
pub(super) mod settings;

use lorawan::{
    DownlinkMacCommand as Down, FilterAction, MacCommand as _, Region, UplinkMacCommand as Up,
};

use crate::DeviceSession;

pub(super) const CID_RELAY_CONF: u8 = 0x40;
pub(super) const CID_END_DEVICE_CONF: u8 = 0x41;
pub(super) const CID_FILTER_LIST: u8 = 0x42;
pub(super) const CID_UPDATE_UPLINK_LIST: u8 = 0x43;
pub(super) const CID_CTRL_UPLINK_LIST: u8 = 0x44;
pub(super) const CID_CONFIGURE_FWD_LIMIT: u8 = 0x45;

fn bytes_of(request: &Down) -> Vec<u8> {
    Down::encode_all(core::slice::from_ref(request))
}

/// Returns the identifier and the index under which a request's effect is remembered.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other requests have no index")]
fn key_of(request: &Down) -> (u8, u8) {
    match request {
        Down::FilterListReq(rule) => (CID_FILTER_LIST, rule.index),
        Down::UpdateUplinkListReq(entry) => (CID_UPDATE_UPLINK_LIST, entry.index),
        Down::CtrlUplinkListReq { index, .. } => (CID_UPDATE_UPLINK_LIST, *index),
        other => (other.cid(), 0),
    }
}

fn accepted(session: &DeviceSession, key: (u8, u8)) -> Option<&[u8]> {
    session.relay()?.accepted.get(&key).map(|bytes| bytes.as_slice())
}

fn has_accepted(session: &DeviceSession, request: &Down) -> bool {
    accepted(session, key_of(request)) == Some(&bytes_of(request))
}

/// Returns whether an answer accepts its request.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other answers cannot refuse")]
const fn accepts(answer: Up) -> bool {
    match answer {
        Up::RelayConfAns {
            second_channel_freq_ack: freq,
            second_channel_ack_offset_ack: offset,
            second_channel_dr_ack: dr,
            second_channel_index_ack: index,
            default_channel_index_ack: default,
            cad_periodicity_ack: cad,
        } => freq && offset && dr && index && default && cad,
        Up::EndDeviceConfAns {
            second_channel_freq_ack: freq,
            second_channel_dr_ack: dr,
            second_channel_index_ack: index,
            backoff_ack,
        } => freq && dr && index && backoff_ack,
        Up::FilterListAns { action_ack, len_ack, combined_rules_ack } => {
            action_ack && len_ack && combined_rules_ack
        }
        // A CtrlUplinkListAns refuses only an entry that is gone already.
        _ => true,
    }
}

/// Applies the answer to a pending request of any of the six kinds.
pub(super) fn settle(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[Down],
    commands: &[Up],
) -> Option<bool> {
    let request = requests.first()?;
    if !accepts(*commands.iter().find(|answer| answer.cid() == request.cid())?) {
        return Some(false);
    }
    let all = &mut session.link.get_or_insert_default().relay.get_or_insert_default().accepted;
    let removes = matches!(request, Down::CtrlUplinkListReq { .. })
        || matches!(request, Down::FilterListReq(rule) if rule.action == FilterAction::NoRule);
    if removes {
        all.remove(&key_of(request));
    } else {
        all.insert(key_of(request), bytes_of(request).into());
    }
    Some(true)
}
