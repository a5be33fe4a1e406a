//! Deployments of firmware, their devices and their jobs.
//!
//! Source of the names: chirpstack/chirpstack, `api/proto/api/fuota.proto`.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevEui, GatewayEui};
use minicbor::{Decode, Encode};

use super::run::{Exchange, Run};
use crate::Id;
use crate::Text;
use crate::model::Tags;

/// One firmware image for some devices of one profile.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Deployment {
    /// Identifier. The deployment's multicast group has the same one.
    #[n(0)]
    pub id: Id,
    /// What the operator has chosen.
    #[n(1)]
    pub settings: Settings,
    /// The gateways that send, and when each was added. Without any, the server chooses.
    #[n(2)]
    pub gateways: BTreeMap<GatewayEui, WallTime>,
    /// When it was created.
    #[n(3)]
    pub created_at: WallTime,
    /// When its settings were last changed.
    #[n(4)]
    pub updated_at: WallTime,
    /// When it was started.
    #[n(5)]
    pub started_at: Option<WallTime>,
    /// When the last device had the image or an error.
    #[n(6)]
    pub completed_at: Option<WallTime>,
    /// The jobs that have begun, oldest first. A repair round repeats some of them.
    #[n(7)]
    pub jobs: Vec<Job>,
    /// How far it has come; `None` before the start.
    #[n(8)]
    pub run: Option<Run>,
}

/// What an operator chooses about a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Settings {
    /// The application of the devices.
    #[n(0)]
    pub application_id: Id,
    /// The profile of the devices.
    #[n(1)]
    pub device_profile_id: Id,
    /// Display name.
    #[n(2)]
    pub name: String,
    /// Whether the session is of class B. Otherwise it is of class C.
    #[n(3)]
    pub is_class_b: bool,
    /// Whether `multicastClassCSchedulingType` is `GPS_TIME`.
    #[n(4)]
    pub is_gps_scheduled: bool,
    /// Data rate of the fragments.
    #[n(5)]
    pub dr: u8,
    /// Class B: a ping slot about every 2^n seconds, 0..=7.
    #[n(6)]
    pub ping_slot_periodicity: u8,
    /// Frequency of the fragments; 0 for that of RX2, in class B for that of the ping slots.
    #[n(7)]
    pub frequency_hz: u32,
    /// A session lasts 2^n seconds, in class B 2^n beacon periods, 0..=15; `None` to calculate it.
    #[n(8)]
    pub session_timeout: Option<u8>,
    /// How often a request without an answer is sent again.
    #[n(9)]
    pub unicast_max_retry_count: u8,
    /// Bytes of the image in a fragment; `None` for the most that the data rate allows.
    #[n(10)]
    pub fragment_size: Option<u8>,
    /// Parity fragments for 100 fragments of the image, 0..=100.
    #[n(11)]
    pub redundancy_percent: u8,
    /// FragIndex, 0..=3.
    #[n(12)]
    pub session_index: u8,
    /// FragAlgo. Only 0 is defined.
    #[n(13)]
    pub matrix: u8,
    /// A device delays its status by up to 2^(n + 4) seconds, 0..=7.
    #[n(14)]
    pub block_ack_delay: u8,
    /// Describes the image to the device.
    #[n(15)]
    #[cbor(with = "minicbor::bytes")]
    pub descriptor: [u8; 4],
    /// When the devices are asked whether they have the image.
    #[n(16)]
    pub status_request: StatusRequest,
    /// The image.
    #[n(17)]
    #[cbor(with = "mac::cbor_bytes")]
    pub payload: Bytes,
    /// Tags that a device gets when it has the image.
    #[n(18)]
    pub on_complete_set_device_tags: Tags,
}

/// When FragSessionStatusReq is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum StatusRequest {
    /// Never. Each device that was set up counts as complete, and nothing is repaired.
    #[default]
    #[n(0)]
    NoRequest,
    /// After the last fragment.
    #[n(1)]
    AfterFragmentEnqueue,
    /// When the multicast session is over.
    #[n(2)]
    AfterSessionTimeout,
}

/// A device's part in a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeploymentDevice {
    /// The device.
    #[n(0)]
    pub dev_eui: DevEui,
    /// When it was added.
    #[n(1)]
    pub created_at: WallTime,
    /// When it had the image.
    #[n(2)]
    pub completed_at: Option<WallTime>,
    /// When it accepted McGroupSetupReq.
    #[n(3)]
    pub mc_group_setup_completed_at: Option<WallTime>,
    /// When it accepted FragSessionSetupReq.
    #[n(4)]
    pub frag_session_setup_completed_at: Option<WallTime>,
    /// When it accepted the multicast session of its last round.
    #[n(5)]
    pub mc_session_completed_at: Option<WallTime>,
    /// When it reported its status in its last round.
    #[n(6)]
    pub frag_status_completed_at: Option<WallTime>,
    /// Why it has failed; empty if it has not.
    #[n(7)]
    pub error: Text,
    /// NbFragReceived of its last status.
    #[n(8)]
    pub fragments_received: Option<u16>,
    /// How many fragments it still needed at its last status.
    #[n(9)]
    pub fragments_missing: Option<u16>,
    /// The requests to it.
    #[n(10)]
    pub exchange: Exchange,
}

/// One step of a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Job {
    /// Which step.
    #[n(0)]
    pub kind: JobKind,
    /// When it began.
    #[n(1)]
    pub created_at: WallTime,
    /// When it ended.
    #[n(2)]
    pub completed_at: Option<WallTime>,
    /// How often its request may be repeated.
    #[n(3)]
    pub max_retry_count: u8,
    /// The most attempts that a device has needed.
    #[n(4)]
    pub attempt_count: u8,
    /// When it is planned to end.
    #[n(5)]
    pub scheduler_run_after: WallTime,
    /// What went wrong for some devices; empty if nothing did.
    #[n(6)]
    pub warning: Text,
    /// Why the deployment could not go on; empty if it could.
    #[n(7)]
    pub error: Text,
}

/// The steps of a deployment, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum JobKind {
    /// The leader draws the group's address and key.
    #[n(0)]
    CreateMcGroup,
    /// The devices become members.
    #[n(1)]
    AddDevsToMcGroup,
    /// The group gets the deployment's gateways.
    #[n(2)]
    AddGwsToMcGroup,
    /// McGroupSetupReq.
    #[n(3)]
    McGroupSetup,
    /// FragSessionSetupReq.
    #[n(4)]
    FragSessionSetup,
    /// McClassCSessionReq or McClassBSessionReq.
    #[n(5)]
    McSession,
    /// The fragments are sent.
    #[n(6)]
    Enqueue,
    /// FragSessionStatusReq.
    #[n(7)]
    FragStatus,
    /// The group is deleted.
    #[n(8)]
    DeleteMcGroup,
    /// The end.
    #[n(9)]
    Complete,
}

impl JobKind {
    /// The name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::CreateMcGroup => "CREATE_MC_GROUP",
            Self::AddDevsToMcGroup => "ADD_DEVS_TO_MC_GROUP",
            Self::AddGwsToMcGroup => "ADD_GWS_TO_MC_GROUP",
            Self::McGroupSetup => "MC_GROUP_SETUP",
            Self::FragSessionSetup => "FRAG_SESSION_SETUP",
            Self::McSession => "MC_SESSION",
            Self::Enqueue => "ENQUEUE",
            Self::FragStatus => "FRAG_STATUS",
            Self::DeleteMcGroup => "DELETE_MC_GROUP",
            Self::Complete => "COMPLETE",
        }
    }
}
