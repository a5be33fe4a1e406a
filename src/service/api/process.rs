//! What the API needs of the program around the node: its machine, its sockets and other servers.

use backend::Pending;
use secrets::Secret;
use serde_json::{Map, Value};
use store::access::Provider;

use crate::wire::{
    DemoOrder, DemoStatus, DoctorReport, MigrationOrder, MigrationStatus, SimulatedDevice,
};

/// The program that runs the node. The handlers have checked the caller's rights.
pub trait Process: Send + Sync {
    /// Runs the checks of `tern doctor`.
    fn examine(&self) -> Pending<'_, DoctorReport>;

    /// Begins a migration from ChirpStack, which goes on when the caller leaves.
    fn migrate(&self, order: MigrationOrder, secret: Secret) -> Pending<'_, MigrationStatus>;

    /// Describes the running migration, or else the last one.
    fn migration(&self) -> MigrationStatus;

    /// Registers a simulated gateway and device in a tenant, and lets them send to this node.
    fn start_simulation(&self, tenant: String, region: String) -> Pending<'_, SimulatedDevice>;

    /// Stops the simulated gateway and device, and deletes them.
    fn stop_simulation(&self) -> Pending<'_, ()>;

    /// Describes the simulated device.
    fn simulation(&self) -> SimulatedDevice;

    /// Asks the `tern demo` that has started this node for its state, and may give it an order.
    fn demo(&self, order: Option<DemoOrder>) -> Pending<'_, DemoStatus>;

    /// Returns the way to OpenID providers.
    fn identity_provider(&self) -> &dyn IdentityProvider;
}

/// What a token request needs (RFC 6749 §4.1.3, RFC 7636 §4.5), and what its ID token must have.
#[derive(Debug)]
pub struct CodeGrant {
    /// The authorization code.
    pub code: Secret,
    /// The code verifier.
    pub verifier: Secret,
    /// The redirect URI of the authorization request.
    pub redirect_uri: String,
    /// The nonce of that request.
    pub nonce: String,
    /// The client secret, if the client has one.
    pub client_secret: Option<Secret>,
}

/// The requests to an OpenID provider.
pub trait IdentityProvider: Send + Sync {
    /// Finds the provider's authorization endpoint by discovery.
    fn authorization_endpoint<'a>(&'a self, provider: &'a Provider) -> Pending<'a, String>;

    /// Redeems a code, checks its ID token, and returns the user's claims.
    fn redeem<'a>(
        &'a self,
        provider: &'a Provider,
        grant: CodeGrant,
    ) -> Pending<'a, Map<String, Value>>;
}
