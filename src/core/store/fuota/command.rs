//! The commands of firmware updates.

use bytes::Bytes;
use lorawan::{DevEui, GatewayEui};
use minicbor::{Decode, Encode};

use super::model::Settings;
use super::run::{GroupKeys, SetupKeys};
use crate::Id;

/// A change to a deployment. After the start an operator can only delete it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum FuotaCommand {
    /// Create a deployment.
    #[n(0)]
    Create {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// Its settings.
        #[n(1)]
        settings: Settings,
    },
    /// Replace its settings.
    #[n(1)]
    Update {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// Its settings.
        #[n(1)]
        settings: Settings,
    },
    /// Delete it, and stop it if it runs.
    #[n(2)]
    Delete(#[n(0)] Id),
    /// Start it.
    #[n(3)]
    Start(#[n(0)] Id),
    /// Add devices: all of them, or none.
    #[n(4)]
    AddDevices {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// The devices.
        #[n(1)]
        dev_euis: Vec<DevEui>,
    },
    /// Remove devices.
    #[n(5)]
    RemoveDevices {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// The devices.
        #[n(1)]
        dev_euis: Vec<DevEui>,
    },
    /// Add gateways: all of them, or none.
    #[n(6)]
    AddGateways {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// The gateways.
        #[n(1)]
        gateway_ids: Vec<GatewayEui>,
    },
    /// Remove gateways.
    #[n(7)]
    RemoveGateways {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// The gateways.
        #[n(1)]
        gateway_ids: Vec<GatewayEui>,
    },
    /// Move a running deployment on.
    #[n(8)]
    Step {
        /// The deployment.
        #[n(0)]
        id: Id,
        /// The [`super::Run::revision`] that the proposer has seen.
        #[n(1)]
        revision: u64,
        /// What was due.
        #[n(2)]
        step: Step,
    },
}

/// The leader's answer to a [`super::Due`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Step {
    /// Create the multicast group.
    #[n(0)]
    CreateGroup(#[n(0)] GroupKeys),
    /// Store the keys of these devices; `None` for one without a usable root key.
    #[n(1)]
    SetKeys(#[n(0)] Vec<(DevEui, Option<SetupKeys>)>),
    /// Queue the request of a class C device.
    #[n(2)]
    Request(#[n(0)] DevEui),
    /// Queue the next DataFragment.
    #[n(3)]
    Fragment(
        #[n(0)]
        #[cbor(with = "mac::cbor_bytes")]
        Bytes,
    ),
    /// End the phase.
    #[n(4)]
    EndPhase,
}
