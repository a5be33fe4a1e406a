//! Writes the heartbeats of relay gateways into the state, through the log.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use gateway::MeshHeartbeat;
use lorawan::{GatewayEui, RelayId};
use store::relay_gateways::RelayGatewayCommand;
use store::{Command, Id};

use crate::context::Context;

/// Several border gateways can report one heartbeat. The first has the shortest way.
const COPIES_WITHIN: Duration = Duration::from_secs(5);
/// Limits the proposals of a node within [`COPIES_WITHIN`].
const PROPOSED_MAX: usize = 256;

/// When this node has proposed the recent heartbeats, by tenant and relay gateway.
#[derive(Debug, Default)]
pub(crate) struct ProposedHeartbeats(BTreeMap<(Id, RelayId), Instant>);

impl ProposedHeartbeats {
    /// If the proposal is lost, the next heartbeat makes up for it.
    pub(crate) fn propose(
        &mut self,
        cx: &mut Context,
        now: Instant,
        border: GatewayEui,
        MeshHeartbeat { relay_id, path }: MeshHeartbeat,
    ) {
        let Some(tenant) = cx.state.gateway(border).map(|gateway| gateway.tenant_id) else {
            return;
        };
        self.0.retain(|_, at| now.since(*at) < COPIES_WITHIN);
        if self.0.contains_key(&(tenant, relay_id)) {
            return;
        }
        let is_taken = cx.quorum
            && self.0.len() < PROPOSED_MAX
            && cx.state.has_room_for_relay_gateway(tenant, relay_id);
        cx.metrics.uplinks.count(if is_taken {
            "mesh_heartbeat"
        } else {
            "mesh_heartbeat_ignored"
        });
        if is_taken {
            self.0.insert((tenant, relay_id), now);
            let heartbeat = RelayGatewayCommand::Heartbeat { border, relay_id, path };
            cx.propose_unawaited(Command::RelayGateway(Box::new(heartbeat)));
        }
    }
}
