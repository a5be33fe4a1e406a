//! What the API needs of the program around the node: its machine, its sockets and other servers.

use backend::Pending;
use secrets::Secret;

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
}
