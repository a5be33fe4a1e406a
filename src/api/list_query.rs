//! Handles API list requests, such as listing devices. The I/O layer runs list requests outside the
//! node's main loop, so that they do not delay LoRaWAN frames. Each response is computed from a
//! copy of the replicated state, taken when the request arrived. Copying the state is cheap,
//! because the copy shares memory with the original.

use std::collections::BTreeMap;

use clock::Now;
use lorawan::GatewayEui;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use sabotage::Bug;
use secrets::Vault;
use store::State;

use super::action::Action;
use super::auth::Principal;
use super::context::RequestContext;
use super::endpoint::Kind;
use super::error::ApiError;
use super::machine::{ApiSettings, ApiView};
use super::ops::{Operation, Outcome};
use super::view::{GatewayPath, NodeView};
use super::wire::{Metric, NodeInfo, NodeState, UnknownGateway};

/// An API request to list objects, such as devices. The struct carries all the data that is needed
/// to compute the response outside the node's main loop.
pub struct ListRequest {
    caller: Principal,
    operation: Operation,
    settings: ApiSettings,
    seed: [u8; 32],
    now: Now,
    state: State,
    vault: Vault,
    node: NodeSnapshot,
}

impl core::fmt::Debug for ListRequest {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "ListRequest({:?})", self.operation)
    }
}

impl ListRequest {
    /// Bundles an API request with a copy of the current replicated state.
    pub(super) fn new(
        view: &ApiView<'_>,
        caller: Principal,
        operation: Operation,
        settings: ApiSettings,
        seed: [u8; 32],
    ) -> Self {
        let mut paths = BTreeMap::new();
        if operation.kind() == Kind::ListWithPaths {
            let ids = view.state.gateways().map(|gateway| gateway.gateway_id);
            paths = ids.filter_map(|id| Some((id, view.node.gateway_path(id)?))).collect();
        }
        let node = NodeSnapshot { state: view.node.state(), paths };
        let (state, vault) = (view.state.clone(), view.vault.clone());
        Self { caller, operation, settings, seed, now: view.now, state, vault, node }
    }

    /// Computes the response. Listing many objects can take a long time.
    pub fn run(self) -> Result<Outcome, ApiError> {
        let Self { caller, operation, settings, seed, now, state, vault, node } = self;
        let view = ApiView { now, state: &state, vault: &vault, node: &node };
        let mut rng = ChaCha20Rng::from_seed(seed);
        let mut context =
            RequestContext { view: &view, caller: &caller, rng: &mut rng, settings: &settings };
        let Action::Respond(outcome) = execute(&mut context, operation)? else {
            unreachable!("a list changes nothing and waits for nothing")
        };
        Ok(outcome)
    }
}

/// Handles an API request from an authenticated caller.
pub(super) fn execute(
    context: &mut RequestContext<'_>,
    operation: Operation,
) -> Result<Action<Outcome>, ApiError> {
    if sabotage::planted(Bug::StaleRead) {
        let description = format!("{operation:?}");
        let action = operation.handle(context)?;
        let Action::Respond(outcome) = action else { return Ok(action) };
        return Ok(Action::Respond(sabotage::last_response(description, outcome)));
    }
    operation.handle(context)
}

/// A snapshot of the node's status (such as booting or ready) and its gateway connections. A
/// request that lists objects runs outside the node's main loop, so it cannot read the node's live
/// data.
struct NodeSnapshot {
    state: NodeState,
    paths: BTreeMap<GatewayEui, GatewayPath>,
}

impl NodeView for NodeSnapshot {
    fn gateway_path(&self, id: GatewayEui) -> Option<GatewayPath> {
        self.paths.get(&id).copied()
    }

    fn unknown_gateways(&self) -> Vec<UnknownGateway> {
        Vec::new()
    }

    fn state(&self) -> NodeState {
        self.state
    }

    fn info(&self) -> NodeInfo {
        NodeInfo::default()
    }

    fn metrics(&self) -> Vec<Metric> {
        Vec::new()
    }
}
