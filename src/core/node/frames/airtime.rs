//! Carries the ledger of the gateways' air time to the other nodes and across restarts.

use clock::{Duration, Instant, Now, WallTime};
use gateway::PATH_AGE_MAX;
use lorawan::{DutyCycle, GatewayEui};
use mac::{AirtimeReport, NodeId};
use planted_bugs::Bug;

use super::local_records::FORMAT;
use crate::context::Context;
use crate::effect::Effect;
use crate::input::Token;
use crate::peers::PeerMessage;

/// Key prefix of the storage records, each of which holds the account of one sub-band.
pub(crate) const AIRTIME: &[u8] = b"airtime:";
/// Number of accounts in one message. An account has a few hundred bytes.
const REPORTS_MAX: usize = 100;

pub(crate) fn share(cx: &mut Context, to: &[NodeId], reports: &[AirtimeReport]) {
    if planted_bugs::planted(Bug::AirtimeNotShared) {
        return;
    }
    for node in to {
        for some in reports.chunks(REPORTS_MAX) {
            cx.peers.send(*node, PeerMessage::Airtime(some.to_vec()));
        }
    }
}

pub(crate) fn persist(cx: &mut Context, now: Now, report: &AirtimeReport) {
    let mut value = vec![FORMAT];
    minicbor::encode((now.wall, report), &mut value).expect("writing to a vector cannot fail");
    let key = key_of(report.gateway, report.sub_band);
    cx.effects.push_back(Effect::PersistRecord { token: Token::Unawaited, key, value });
}

pub(crate) fn delete(cx: &mut Context, gateway: GatewayEui, sub_band: DutyCycle) {
    cx.effects.push_back(Effect::DeleteRecord { key: key_of(gateway, sub_band) });
}

pub(super) fn restore(cx: &mut Context, now: Now, records: Vec<(WallTime, AirtimeReport)>) {
    let records = records.into_iter().filter(|_| !planted_bugs::planted(Bug::AirtimeNotRestored));
    let aged: Vec<_> = records.map(|(at, report)| (report, now.wall.since(at))).collect();
    cx.mac.restore_airtime(now.instant, &aged);
}

/// Accounts for a gateway that comes from a node which cannot hand on its ledger.
///
/// * `known`: time since the gateway's previous PULL_DATA to this node or a connected one.
pub(crate) fn take_over(
    cx: &mut Context,
    now: Instant,
    gateway: GatewayEui,
    known: Option<Duration>,
) {
    let is_lost = |node| node != cx.node && !cx.peers.is_connected(node);
    let lost = cx.peers.paths.freshest(now, gateway, is_lost).map(|(_, age)| age);
    let Some(unknown) = known.into_iter().chain(lost).min() else { return };
    // A gateway that was away can have been on the other side of a split.
    let was_away = unknown > PATH_AGE_MAX && cx.state.live_members().any(|(node, _)| is_lost(node));
    if Some(unknown) == lost || was_away {
        cx.mac.handle_unknown_airtime(now, gateway, unknown);
    }
}

fn key_of(gateway: GatewayEui, DutyCycle { from_hz, to_hz, .. }: DutyCycle) -> Vec<u8> {
    [AIRTIME, &gateway.to_be_bytes(), &from_hz.to_be_bytes(), &to_hz.to_be_bytes()].concat()
}
