//! The disk records of the uplinks that wait to be verified during a partition.

use clock::{Duration, Instant, WallTime};
use mac::{Awaited, WaitingUplink};
use store::Id;

use super::local_records::encode;
use crate::context::Context;
use crate::effect::Effect;
use crate::input::Token;
use crate::peers::ForwardedUplink;

/// The cluster ID follows. These uplinks may be another network's, so they have their own prefix.
pub const WAITING: &[u8] = b"unverified:";

/// The keys sort by age. The MIC tells the uplinks of one moment apart.
fn key_of(cluster: Id, uplink: &WaitingUplink) -> Vec<u8> {
    let time = uplink.received_at.unix_micros().to_be_bytes();
    let mic = uplink.rx.phy_payload.last_chunk::<4>().copied().unwrap_or_default();
    [WAITING, &cluster.0, &time, &mic, &encode(&uplink.awaited)].concat()
}

pub(super) fn persist(cx: &mut Context, cluster: Id, uplink: &WaitingUplink) {
    let rx = ForwardedUplink::of(&uplink.rx, uplink.rx.received_at);
    let (key, value) = (key_of(cluster, uplink), encode(&(uplink.awaited, uplink.received_at, rx)));
    cx.effects.push_back(Effect::PersistRecord { token: Token::Unawaited, key, value });
}

pub(super) fn delete(cx: &mut Context, cluster: Id, uplink: &WaitingUplink) {
    cx.effects.push_back(Effect::DeleteRecord { key: key_of(cluster, uplink) });
}

/// Decodes the value of a record, without its format byte.
pub(super) fn decode(value: &[u8]) -> Option<WaitingUplink> {
    let (awaited, received_at, rx): (Awaited, WallTime, ForwardedUplink) =
        minicbor::decode(value).ok()?;
    let rx = rx.build(Instant::ZERO, Duration::ZERO);
    Some(WaitingUplink { awaited, received_at, rx, is_stored: true })
}
