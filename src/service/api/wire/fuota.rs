//! The API's data types for firmware updates over the air (FUOTA).
//!
//! Source: `api/proto/api/fuota.proto` of chirpstack/chirpstack.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Time, needs};
use super::{Tags, names};

/// A deployment: one firmware image for devices of one application and one device profile.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct FuotaDeployment {
    /// UUID of the deployment, assigned by the server.
    pub id: String,
    /// Application of the devices. It cannot be changed.
    pub application_id: String,
    /// Profile of the devices, with TS004 and TS005 in its `appLayerParams`. It cannot be changed.
    pub device_profile_id: String,
    /// Name of the deployment.
    pub name: String,
    /// How the devices listen: `CLASS_C`, which is the default, or `CLASS_B`.
    #[serde(deserialize_with = "names::group_type")]
    pub multicast_group_type: String,
    /// `DELAY`, or `GPS_TIME` to give each gateway with true GPS time the time of its turn.
    #[serde(deserialize_with = "names::scheduling_type")]
    pub multicast_class_c_scheduling_type: String,
    /// Data rate index of the fragments.
    pub multicast_dr: u32,
    /// In class B there is a ping slot about every 2^n seconds, with n up to 7.
    pub multicast_class_b_ping_slot_periodicity: u32,
    /// Frequency in hertz. The value 0 selects the region's default for RX2 or for ping slots.
    pub multicast_frequency: u32,
    /// The devices listen for 2^n seconds in class C, or 2^n beacon periods in class B, with n up
    /// to 15.
    pub multicast_timeout: u32,
    /// Whether the server chooses `multicastTimeout`. It also does so for the value 0.
    pub calculate_multicast_timeout: bool,
    /// How often a request is repeated for a device that does not answer.
    pub unicast_max_retry_count: u32,
    /// Bytes of the image in each fragment.
    pub fragmentation_fragment_size: u32,
    /// Whether the server chooses the largest fragments that the data rate allows. It also does so
    /// for the size 0.
    pub calculate_fragmentation_fragment_size: bool,
    /// Parity fragments for every 100 fragments of the image.
    pub fragmentation_redundancy_percentage: u32,
    /// FragIndex of TS004, 0..=3.
    pub fragmentation_session_index: u32,
    /// FragAlgo of TS004. Only 0 is defined.
    pub fragmentation_matrix: u32,
    /// BlockAckDelay of TS004, 0..=7.
    pub fragmentation_block_ack_delay: u32,
    /// Four bytes in base64 that tell the device what the image is; empty for zeros.
    #[schemars(extend("format" = "byte"))]
    pub fragmentation_descriptor: String,
    /// When the devices are asked whether they have the image: `AFTER_FRAGMENT_ENQUEUE`, which is
    /// the default in REST, `AFTER_SESSION_TIMEOUT`, or `NO_REQUEST`, the default in gRPC.
    #[serde(deserialize_with = "names::status_request")]
    pub request_fragmentation_session_status: String,
    /// The image in base64, up to 1 MB. Only device administrators see it. Updates may omit it.
    #[schemars(extend("format" = "byte"))]
    pub payload: String,
    /// Tags for each device that completes the update.
    pub on_complete_set_device_tags: Tags,
}

impl core::fmt::Debug for FuotaDeployment {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "FuotaDeployment({})", self.name)
    }
}

/// A deployment with its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaDeploymentDetails {
    /// The settings of the deployment.
    pub deployment: FuotaDeployment,
    /// When the deployment was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the deployment was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// When the deployment was started.
    #[schemars(with = "Option<Time>")]
    pub started_at: Option<WallTime>,
    /// When the deployment ended.
    #[schemars(with = "Option<Time>")]
    pub completed_at: Option<WallTime>,
    /// How far it is. ChirpStack does not have this field.
    pub progress: FuotaProgress,
    /// Length of the image in bytes. ChirpStack does not have this field.
    pub payload_size: u32,
    /// SHA-256 of the image in hexadecimal. ChirpStack does not have this field.
    pub payload_sha256: String,
    /// Whether the caller can change and start it. ChirpStack does not have this field.
    pub can_change: bool,
}

/// One entry in a list of deployments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaDeploymentListItem {
    /// UUID of the deployment, assigned by the server.
    pub id: String,
    /// When the deployment was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the deployment was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// When the deployment was started.
    #[schemars(with = "Option<Time>")]
    pub started_at: Option<WallTime>,
    /// When the deployment ended.
    #[schemars(with = "Option<Time>")]
    pub completed_at: Option<WallTime>,
    /// Name of the deployment.
    pub name: String,
    /// The application.
    pub application_id: String,
    /// Name of the application.
    pub application_name: String,
    /// How far it is. ChirpStack does not have this field.
    pub progress: FuotaProgress,
}

/// How far a deployment is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaProgress {
    /// `CREATED`, `RUNNING`, `COMPLETED`, or `FAILED` if it has ended and no device has completed.
    pub state: String,
    /// The job that runs; empty if none does, as while the devices wait for the session.
    pub job: String,
    /// 0 for the first multicast session, 1 and more for those that repair losses.
    pub round: u32,
    /// Number of devices.
    pub device_count: u32,
    /// Number of devices that have been set up.
    pub devices_set_up: u32,
    /// Number of devices that have completed the update.
    pub devices_completed: u32,
    /// Number of devices that have failed.
    pub devices_failed: u32,
    /// Number of fragments that have been sent.
    pub fragments_sent: u32,
    /// Number of fragments to send, with the parity fragments.
    pub fragments_total: u32,
    /// When the devices begin to listen.
    #[schemars(with = "Option<Time>")]
    pub session_starts_at: Option<WallTime>,
    /// When a running deployment should end.
    #[schemars(with = "Option<Time>")]
    pub expected_end_at: Option<WallTime>,
    /// Why the deployment has failed; otherwise empty.
    pub error_msg: String,
}

/// How long a deployment takes. ChirpStack's API does not have it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaEstimate {
    /// Bytes of the image in each fragment.
    pub fragment_size: u32,
    /// Number of fragments of the image.
    pub fragments: u32,
    /// Number of parity fragments.
    pub parity_fragments: u32,
    /// Number of gateways that send each fragment.
    pub gateway_count: u32,
    /// Frequency of the fragments in hertz.
    pub frequency: u32,
    /// The duty cycle at that frequency, in thousandths; null if there is no limit.
    pub duty_cycle_permille: Option<u16>,
    /// Whether the duty cycle slows the fragments down.
    pub is_paced: bool,
    /// Time on the air for each gateway.
    pub airtime_seconds: u64,
    /// Time from the start until the first fragment.
    pub setup_seconds: u64,
    /// Time to send all fragments within the duty cycle.
    pub transfer_seconds: u64,
    /// Time from the start until the devices have reported their status.
    pub total_seconds: u64,
    /// What would make the update fail, or leave out devices.
    pub warnings: Vec<String>,
}

/// A device of a deployment, with its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaDevice {
    /// The deployment.
    pub fuota_deployment_id: String,
    /// DevEUI of the device.
    pub dev_eui: String,
    /// When the device was added.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the device completed the update.
    #[schemars(with = "Option<Time>")]
    pub completed_at: Option<WallTime>,
    /// When the device accepted the multicast group.
    #[schemars(with = "Option<Time>")]
    pub mc_group_setup_completed_at: Option<WallTime>,
    /// When the device accepted the multicast session.
    #[schemars(with = "Option<Time>")]
    pub mc_session_completed_at: Option<WallTime>,
    /// When the device accepted the fragmentation session.
    #[schemars(with = "Option<Time>")]
    pub frag_session_setup_completed_at: Option<WallTime>,
    /// When the device last reported its status.
    #[schemars(with = "Option<Time>")]
    pub frag_status_completed_at: Option<WallTime>,
    /// Why the device has failed; otherwise empty.
    pub error_msg: String,
    /// Name of the device. ChirpStack does not have this field.
    pub name: String,
    /// `WAITING`, `SETUP`, `RECEIVING`, `COMPLETED` or `FAILED`. ChirpStack does not have this
    /// field.
    pub state: String,
    /// The state in detail: `PENDING`, `MC_GROUP_SETUP`, `FRAG_SESSION_SETUP`, `MC_SESSION`,
    /// `READY`, `RECEIVING`, `FRAG_STATUS`, `INCOMPLETE`, `COMPLETED` or `FAILED`. ChirpStack does
    /// not have this field.
    pub step: String,
    /// Fragments that the device has reported as received. ChirpStack does not have this field.
    pub fragments_received: Option<u32>,
    /// Fragments that the device has reported as missing. ChirpStack does not have this field.
    pub fragments_missing: Option<u32>,
}

/// A gateway that was added to a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaGateway {
    /// The deployment.
    pub fuota_deployment_id: String,
    /// EUI of the gateway.
    pub gateway_id: String,
    /// When the gateway was added.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
}

/// The jobs of a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaJobs {
    /// The jobs that have begun, oldest first.
    pub jobs: Vec<FuotaJob>,
}

/// One step of a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FuotaJob {
    /// Name of the job, like `MC_GROUP_SETUP`.
    pub job: String,
    /// When the job began.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the job ended.
    #[schemars(with = "Option<Time>")]
    pub completed_at: Option<WallTime>,
    /// How often its requests can be repeated.
    pub max_retry_count: u32,
    /// How often its requests were queued.
    pub attempt_count: u32,
    /// Until when the job waits.
    #[schemars(with = "Option<Time>")]
    pub scheduler_run_after: Option<WallTime>,
    /// What went wrong for some devices; otherwise empty.
    pub warning_msg: String,
    /// Why the job has failed; otherwise empty.
    pub error_msg: String,
}
