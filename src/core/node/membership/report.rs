//! The figures that a node knows about itself, for `GET /api/v1/cluster/members`.

use clock::{Duration, Now};
use reports::{BufferedUplinks, MemberReport};

use crate::machine::Node;

/// A gateway counts as sending to a node for this long after its last datagram. A packet forwarder
/// sends a PULL_DATA every 5 to 10 s.
const GATEWAY_RECENT: Duration = Duration::from_secs(30);

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

impl Node {
    /// Returns this node's report. The caller adds state, load, memory and disk, and turns `url`,
    /// which is the address of the HTTP listener here, into a URL.
    pub fn member_report(&self, now: Now) -> MemberReport {
        let (mut gateways, mut exclusive_gateways) = (0, 0);
        for (gateway, known) in self.gateways.registered() {
            let is_recent = now.instant.since(known.last_seen) < GATEWAY_RECENT;
            if known.link.map_or(is_recent, |link| link.is_open) {
                let serves = |node| self.peers.serves(node);
                let other = self.peers.paths.freshest(now.instant, gateway, serves);
                gateways += 1;
                exclusive_gateways += u64::from(other.is_none_or(|(_, age)| age >= GATEWAY_RECENT));
            }
        }
        let members = self.state.live_members();
        let heard = members.filter(|(id, _)| *id == self.node || self.peers.is_connected(*id));
        let buffer = self.mac.buffer_stats();
        MemberReport {
            version: self.info.version.clone(),
            uptime: now.instant.as_micros() / 1_000_000,
            url: self.info.listen.http.clone(),
            has_leader: self.leader.is_some(),
            overloaded: self.metrics.drops.is_overloaded(now.instant),
            recent_loss: self.metrics.drops.recent_loss(now.instant),
            hears: heard.map(|(_, member)| member.identity.name.clone()).collect(),
            kept: BufferedUplinks {
                frames: number(buffer.frames),
                acknowledged: number(buffer.acked),
                since: buffer.since,
                dropped: buffer.dropped,
            },
            gateways,
            exclusive_gateways,
            mqtt_clients: number(self.broker.client_count()),
            refused_joins: self.alerts.refused_joins(now, &self.state),
            performance: self.records.performance(now),
            ..MemberReport::default()
        }
    }
}
