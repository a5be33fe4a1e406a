//! Describes the gateways that send to this node or to its peers.

use std::collections::BTreeMap;

use clock::{Duration, Now, WallTime};
use gateway::Gateways;
use lorawan::GatewayEui;
use reports::metrics::catalog;
use reports::{Metric, UnknownGateway};

use crate::GatewayPath;
use crate::context::Context;
use crate::peers::Ages;

pub(crate) fn gateway_path(cx: &Context, now: Now, id: GatewayEui) -> Option<GatewayPath> {
    let own = cx.gateways.known(id).map(|known| Ages {
        seen: now.instant.since(known.last_seen),
        pull: known.path_at.map(|at| now.instant.since(at)),
        is_connected: known.link.map(|link| link.is_open),
    });
    let others = cx.peers.paths.latest(now.instant, id);
    let Ages { seen, pull, is_connected } = Ages::least(own, others)?;
    let micros = i64::try_from(seen.as_micros()).unwrap_or(i64::MAX);
    Some(GatewayPath {
        last_seen_at: WallTime::from_unix_micros(now.wall.unix_micros().saturating_sub(micros)),
        age_ms: millis(seen),
        pull_age_ms: pull.map(millis),
        is_connected,
    })
}

pub(crate) fn gateway_paths(cx: &Context, now: Now) -> BTreeMap<GatewayEui, GatewayPath> {
    let heard = cx.state.gateways().filter_map(|gateway| {
        let path = gateway_path(cx, now, gateway.gateway_id)?;
        path.is_of(gateway).then_some((gateway.gateway_id, path))
    });
    heard.collect()
}

/// Returns the wall-clock time of an instant in the past.
pub(crate) fn wall_time(now: Now, at: clock::Instant) -> WallTime {
    let ago = i64::try_from(now.instant.since(at).as_micros()).unwrap_or(0);
    WallTime::from_unix_micros(now.wall.unix_micros().saturating_sub(ago))
}

/// Returns the unregistered gateways that send to this node, as far as `wants` selects them.
pub(crate) fn unknown_gateways(
    now: Now,
    gateways: &Gateways,
    wants: impl Fn(GatewayEui) -> bool,
) -> Vec<UnknownGateway> {
    let unknown = gateways.unregistered().filter(|(eui, _)| wants(*eui));
    unknown
        .map(|(eui, known)| UnknownGateway {
            gateway_id: eui.to_string(),
            address: known.last_address.to_string(),
            first_seen_at: Some(wall_time(now, known.first_seen)),
            last_seen_at: Some(wall_time(now, known.last_seen)),
            datagrams: known.datagrams,
        })
        .collect()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the metric that counts gateway datagrams, summed over all listening sockets.
pub(crate) fn datagrams(gateways: &Gateways, unread: u64) -> Metric {
    let sample = |(kind, sum): (&str, u64)| ([kind.to_owned()], sum);
    catalog::GATEWAY_DATAGRAMS
        .export(gateways.stats().into_iter().chain([("overloaded", unread)]).map(sample))
}

#[cfg(test)]
mod tests {
    use gateway::semtech::{Header, PushData, Stat, TxReply, Version};

    use super::*;

    #[test]
    fn the_datagrams_of_all_listeners_are_one_family() {
        let mut gateways = Gateways::default();
        (0..2).for_each(|seed| gateways.add_semtech(seed));
        let gateway = GatewayEui::from_be_bytes([1; 8]);
        let head = Header { version: Version::V2, token: 1, gateway };
        let push = PushData { stat: Some(Stat::default()), ..PushData::default() }.encode(head);
        let mut take = |listener, times, datagram: &[u8]| {
            let from = ([192, 0, 2, 1], 1_700).into();
            for _ in 0..times {
                let now = clock::Instant::ZERO;
                gateways.handle_datagram(now, listener, from, datagram, |_| {
                    gateway::GatewayKind::Registered
                });
            }
        };
        take(0, 2, &push);
        take(0, 1, b"?");
        take(1, 3, &push);
        take(1, 7, &TxReply::OK.encode(head));
        let family = datagrams(&gateways, 0);
        let value = |kind: &str| {
            let wanted = vec![("reason", kind.to_owned())];
            family.samples.iter().find(|(labels, _)| *labels == wanted).map(|(_, value)| *value)
        };
        assert_eq!(value("push_data"), Some(5.0));
        assert_eq!(value("tx_ack_unknown"), Some(7.0));
        assert_eq!(value("unreadable"), Some(1.0));
        assert_eq!(value("pull_data"), Some(0.0));
    }
}
