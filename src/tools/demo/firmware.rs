//! The demo's firmware update: a small image for the thermometers.

use api::wire::{FuotaDeployment, FuotaProgress};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::{Duration, Instant};
use lorawan::Region;
use serde_json::json;

use super::DemoError;
use super::processes::Admin;
use super::provision::{Provisioned, id};
use super::sensor::{Quantity, Sensor};

/// The FPorts of TS005, TS004 and TS003.
pub(super) const PACKAGE_PORTS: [u8; 3] = [200, 201, 202];
const IMAGE_LEN: usize = 1_500;
/// The update starts when the first thermometer has sent so many readings.
const START_AFTER_UPLINKS: u32 = 5;
const POLL_EVERY: Duration = Duration::from_secs(2);

pub(super) fn image() -> Vec<u8> {
    (0..=250).cycle().take(IMAGE_LEN).collect()
}

pub(super) struct FirmwareUpdate {
    path: String,
    /// The job that was last told; `None` before the start.
    job: Option<String>,
    /// `None` after the end.
    next: Option<Instant>,
}

impl FirmwareUpdate {
    /// Creates the deployment. The first device always is a thermometer.
    pub(super) fn create(
        node: &Admin,
        region: &Region,
        provisioned: &Provisioned,
    ) -> Result<Self, DemoError> {
        let fast_dr = region.rx1_dr(region.adr_max_dr.min(5), 0, false).unwrap_or(region.rx2_dr);
        let deployment = FuotaDeployment {
            name: "thermometer 2.0".to_owned(),
            application_id: provisioned.application.clone(),
            device_profile_id: provisioned.sensors[0].profile.clone(),
            multicast_dr: fast_dr.into(),
            unicast_max_retry_count: 2,
            fragmentation_redundancy_percentage: 50,
            payload: STANDARD.encode(image()),
            on_complete_set_device_tags: [("firmware".to_owned(), "2.0".to_owned())].into(),
            ..FuotaDeployment::default()
        };
        let made = node.post("/api/fuota-deployments", &json!({"deployment": deployment}))?;
        let path = format!("/api/fuota-deployments/{}", id(&made));
        Ok(Self { path, job: None, next: Some(Instant::ZERO) })
    }

    /// Starts the update or looks at its progress, and returns what is new.
    pub(super) fn step(
        &mut self,
        now: Instant,
        node: &Admin,
        sensors: &[Sensor],
    ) -> Option<String> {
        if self.next? > now || sensors[0].uplinks < START_AFTER_UPLINKS {
            return None;
        }
        self.next = Some(now + POLL_EVERY);
        let news = match self.job {
            Some(_) => self.progress(node)?,
            None => self.start(node, sensors).unwrap_or_else(|error| {
                self.next = None;
                error.to_string()
            }),
        };
        Some(format!("firmware update: {news}"))
    }

    fn start(&mut self, node: &Admin, sensors: &[Sensor]) -> Result<String, DemoError> {
        let takes_part = |one: &&Sensor| one.quantity == Quantity::Temperature && one.uplinks > 0;
        let devices: Vec<_> = sensors.iter().filter(takes_part).map(|one| one.dev_eui).collect();
        node.post(&format!("{}/devices", self.path), &json!({"devEuis": devices}))?;
        node.post(&format!("{}/start", self.path), &json!({}))?;
        self.job = Some(String::new());
        let estimate = node.get(&format!("{}/estimate", self.path));
        let time = estimate.map(|it| format!(", in about {} s", it["totalSeconds"]));
        Ok(format!("{IMAGE_LEN} bytes for the thermometers{}", time.unwrap_or_default()))
    }

    fn progress(&mut self, node: &Admin) -> Option<String> {
        let mut details = node.get(&format!("{}?withoutPayload=true", self.path))?;
        let FuotaProgress { job, device_count, devices_completed, error_msg, .. } =
            serde_json::from_value(details["progress"].take()).ok()?;
        if details["completedAt"].is_string() {
            self.next = None;
            let text = format!("{devices_completed} of {device_count} have completed. {error_msg}");
            return Some(text.trim_end().to_owned());
        }
        let text = match job.as_str() {
            "MC_GROUP_SETUP" => "setting up a multicast group",
            "FRAG_SESSION_SETUP" => "announcing the image",
            "MC_SESSION" => "agreeing on a time",
            "ENQUEUE" => "sending the fragments",
            "FRAG_STATUS" => "asking who has the image",
            _ => return None,
        };
        (self.job.replace(job.clone())? != job).then(|| text.to_owned())
    }
}
