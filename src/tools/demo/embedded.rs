//! An in-process node for `tern demo cases`. The node listens on free loopback ports, and its data
//! folder is removed when the node stops.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use api::wire::{Application, Created, DeviceProfile, Gateway, MqttUser, MqttUserCreated};
use api::{Api, Credentials, Operation, Outcome, ops};
use lorawan::NetId;
use runtime::{LocalNode, Running};
use settings::ServeSettings;

use super::DemoError;

/// Name of the tenant that every new cluster has.
const TENANT: &str = "tern";

/// A temporary folder that is deleted when this value is dropped.
#[derive(Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Chooses an unused name for the folder. The function does not create the folder.
    pub(super) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("tern-demo-{}-{number}", std::process::id());
        Self(std::env::temp_dir().join(name))
    }

    /// Returns the path of the folder.
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Ignore errors, because the folder might not exist.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A running node and its data folder.
pub struct DemoNode {
    handle: LocalNode,
    api: Api,
    folder: Folder,
}

impl DemoNode {
    /// Starts a node with a new data folder, listening on free ports.
    ///
    /// * Errors: the node fails to start, for any of the reasons that apply to `tern serve`.
    pub async fn start(region: &str, net_id: NetId) -> Result<Self, DemoError> {
        let folder = Folder::new();
        let settings = ServeSettings {
            region: region.to_owned(),
            net_id,
            ..ServeSettings::on_loopback(folder.0.clone())
        };
        let Running { handle, .. } = runtime::start(&settings, None).await?;
        Ok(Self { api: Api::new(handle.backend()), handle, folder })
    }

    /// Returns the data folder of the node.
    pub fn folder(&self) -> &Path {
        &self.folder.0
    }

    /// Returns the node's UDP address for gateway traffic.
    pub fn udp(&self) -> SocketAddr {
        self.handle.addresses().gateways[0]
    }

    /// Returns the TCP address to which MQTT clients connect.
    pub fn mqtt(&self) -> SocketAddr {
        self.handle.addresses().mqtt[0]
    }

    /// Calls an API operation as the local administrator.
    ///
    /// * Errors: the node rejects the operation. The error message includes the `what` argument.
    pub async fn call(&self, what: &str, operation: Operation) -> Result<Outcome, DemoError> {
        let outcome = self.api.call(Credentials::Local, operation).await;
        outcome.map_err(|source| DemoError::Refused { what: what.to_owned(), source })
    }

    /// Calls an API operation that creates an object, and returns the id of that object.
    ///
    /// * Errors: the same as for [`Self::call`].
    pub async fn create(&self, what: &str, operation: Operation) -> Result<String, DemoError> {
        let outcome = self.call(what, operation).await?;
        let Outcome::Created(Created { id, .. }) = &outcome else {
            return Err(DemoError::unexpected(what, outcome));
        };
        Ok(id.clone())
    }

    /// Creates an application.
    ///
    /// * Returns the id of the application.
    pub async fn application(&self, name: &str) -> Result<String, DemoError> {
        let tenant_id = TENANT.to_owned();
        let one = Application { name: name.to_owned(), tenant_id, ..Application::default() };
        self.create("application", ops::CreateApplication(one).into()).await
    }

    /// Creates a device profile in the default tenant.
    ///
    /// * Returns the id of the device profile.
    pub async fn profile(&self, mut one: DeviceProfile) -> Result<String, DemoError> {
        one.tenant_id = TENANT.to_owned();
        self.create("device profile", ops::CreateDeviceProfile(Box::new(one)).into()).await
    }

    /// Registers a gateway.
    pub async fn gateway(&self, gateway_id: &str, name: &str) -> Result<(), DemoError> {
        let one = Gateway {
            gateway_id: gateway_id.to_owned(),
            name: name.to_owned(),
            tenant_id: TENANT.to_owned(),
            ..Gateway::default()
        };
        self.call("gateway", ops::CreateGateway(one).into()).await.map(|_| ())
    }

    /// Creates an MQTT account that can read all topics and can publish.
    pub async fn account(&self, name: &str) -> Result<MqttUserCreated, DemoError> {
        let user =
            MqttUser { name: name.to_owned(), all: true, can_publish: true, ..MqttUser::default() };
        let what = "MQTT account";
        let outcome = self.call(what, ops::CreateMqttUser(user).into()).await?;
        let Outcome::MqttUserCreated(created) = &outcome else {
            return Err(DemoError::unexpected(what, outcome));
        };
        Ok(created.clone())
    }

    /// Stops the node and removes its folder.
    pub async fn stop(self) {
        self.handle.stop().await;
    }
}
