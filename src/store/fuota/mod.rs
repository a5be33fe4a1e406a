//! Firmware deployments.

use lorawan::{DevEui, GatewayEui};
use minicbor::{Decode, Encode};

use crate::apply::ApplyResult;
use crate::{Applied, Id, Refusal, State};

/// A deployment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Deployment {
    /// Its identifier.
    #[n(0)]
    pub id: Id,
}

/// A device of a deployment.
pub type DeploymentDevice = ();
/// A change to a deployment.
pub type FuotaCommand = ();

impl State {
    pub(crate) fn apply_fuota(&mut self, _: &FuotaCommand, _: &mut Applied) -> ApplyResult {
        Err(Refusal::NotFound("the deployment".into()))
    }
    pub(crate) fn app_layer_uplink(&mut self, _: &mac::AcceptUplink, _: &mut Applied) {}
    pub(crate) fn remove_fuota_device(&mut self, _: DevEui, _: &mut Applied) {}
    pub(crate) fn remove_fuota_gateway(&mut self, _: GatewayEui) {}
    pub(crate) fn remove_fuota_of(&mut self, _application: Id, _: &mut Applied) {}
    pub(crate) fn renew_fuota(&mut self, _: &mut Applied) {}
}
