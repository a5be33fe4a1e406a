//! Prints the estimate and the progress of a deployment.

use std::time::{Duration, Instant};

use api::ops;
use api::wire::{FuotaDeploymentDetails, FuotaDevice, FuotaEstimate, FuotaProgress, List};
use client::{CliError, Client, Reply};
use serde_json::Value;

use crate::print::{Printer, cells, clean, counted};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long `--wait` goes on without an answer. A deployment outlasts the restart of its node.
const OUTAGE_MAX: Duration = Duration::from_secs(300);

/// A deployment on the server.
pub(super) struct Deployment<'a> {
    /// Its id or its name.
    pub(super) id: String,
    pub(super) client: &'a Client,
    pub(super) out: &'a Printer,
}

impl Deployment<'_> {
    pub(super) fn details(&self) -> Result<Reply<FuotaDeploymentDetails>, CliError> {
        self.client.call(ops::GetFuotaDeployment { id: self.id.clone(), without_payload: true })
    }

    pub(super) fn devices(&self) -> Result<Reply<List<FuotaDevice>>, CliError> {
        self.client.as_one_page(|query| ops::ListFuotaDevices(self.id.clone(), query))
    }

    pub(super) fn print_estimate(&self) -> Result<(), CliError> {
        let estimate = self.client.call(ops::GetFuotaEstimate(self.id.clone()))?;
        self.out.done(&estimate_text(&estimate), &estimate.json)
    }

    /// Reports a change with the new estimate. The change is made, even if there is no estimate.
    pub(super) fn done(&self, text: &str, mut response: Value) -> Result<(), CliError> {
        match self.client.call(ops::GetFuotaEstimate(self.id.clone())) {
            Ok(estimate) => {
                let text = format!("{text}\n{}", estimate_text(&estimate));
                response["estimate"] = estimate.json;
                self.out.done(&text, &response)
            }
            Err(error) => {
                eprintln!("note: there is no estimate: {error}");
                self.out.done(text, &response)
            }
        }
    }

    pub(super) fn lost_by_deletion(&self) -> Result<Vec<String>, CliError> {
        let details = self.details()?;
        let devices = counted(details.progress.device_count, "device");
        let mut lost = vec![format!("its copy of the firmware, and the results of {devices}")];
        if details.started_at.is_some() && details.completed_at.is_none() {
            lost.push(format!("the running update ({})", progress_text(&details.progress)));
        }
        Ok(lost)
    }

    pub(super) fn print_status(&self) -> Result<(), CliError> {
        let out = self.out;
        let Reply { body: details, mut json } = self.details()?;
        let jobs = self.client.call(ops::ListFuotaJobs(self.id.clone()))?;
        let devices = self.devices()?;
        if out.json {
            json["jobs"] = jobs.json["jobs"].clone();
            json["devices"] = devices.json["result"].clone();
            return out.object(&json);
        }
        let FuotaDeploymentDetails { progress, payload_size, payload_sha256, .. } = &details;
        out.line(&progress_text(progress))?;
        out.line(&format!("firmware      {payload_size} bytes, SHA-256 {payload_sha256}"))?;
        for (name, time) in [
            ("started", details.started_at),
            ("session from", progress.session_starts_at),
            ("expected end", progress.expected_end_at),
            ("ended", details.completed_at),
        ] {
            time.map_or(Ok(()), |time| out.line(&format!("{name:<14}{time}")))?;
        }
        if !progress.error_msg.is_empty() {
            out.line(&format!("error         {}", clean(&progress.error_msg)))?;
        }
        if details.started_at.is_some() {
            out.line("")?;
            out.table(&jobs.jobs, ["STEP", "BEGAN", "ENDED", "WARNING"], |job| {
                cells![job.job, job.created_at, job.completed_at, job.warning_msg]
            })?;
        }
        out.line("")?;
        print_devices(&devices, out)
    }

    /// Prints each change of the progress, and the status at the end.
    ///
    /// * Errors: a device has not completed the update, so that a script sees a failure.
    pub(super) fn wait(&self) -> Result<(), CliError> {
        let mut details = self.details()?;
        if details.started_at.is_none() {
            return Err(CliError::Usage("it has not been started: see `tern fuota start`".into()));
        }
        let mut printed = None;
        let mut answered_at = Instant::now();
        while details.completed_at.is_none() {
            let progress = &details.progress;
            // A line for each twentieth of the fragments, of which there can be thousands.
            let fragments_sent = progress.fragments_sent / (progress.fragments_total / 20).max(1);
            let stage = Some(progress_text(&FuotaProgress { fragments_sent, ..progress.clone() }));
            if stage != printed && !self.out.json {
                self.out.line(&progress_text(progress))?;
                printed = stage;
            }
            std::thread::sleep(POLL_INTERVAL);
            match self.details() {
                Ok(new) => {
                    details = new;
                    answered_at = Instant::now();
                }
                Err(
                    CliError::NoResponse { .. }
                    | CliError::NotRunning(_)
                    | CliError::Refused { status: 502..=504, .. },
                ) if answered_at.elapsed() < OUTAGE_MAX => {}
                Err(error) => return Err(error),
            }
        }
        self.print_status()?;
        match details.progress.device_count.saturating_sub(details.progress.devices_completed) {
            0 => Ok(()),
            count => Err(CliError::Serve(format!("not updated: {}", counted(count, "device")))),
        }
    }
}

pub(super) fn print_devices(
    devices: &Reply<List<FuotaDevice>>,
    out: &Printer,
) -> Result<(), CliError> {
    out.page(devices, ["DEVICE", "NAME", "STATE", "RECEIVED", "MISSING", "ERROR"], |device| {
        cells![
            device.dev_eui,
            device.name,
            device.step,
            device.fragments_received,
            device.fragments_missing,
            device.error_msg
        ]
    })
}

fn progress_text(progress: &FuotaProgress) -> String {
    let FuotaProgress { state, job, fragments_sent, fragments_total, .. } = progress;
    let FuotaProgress { devices_set_up, devices_completed, devices_failed, .. } = progress;
    let step = if job.is_empty() { state } else { job };
    let repair = match progress.round {
        0 => String::new(),
        round => format!(" (repair {round})"),
    };
    let devices = counted(progress.device_count, "device");
    format!(
        "{step}{repair}: {fragments_sent} of {fragments_total} fragments sent; of {devices}, \
         {devices_set_up} set up, {devices_completed} completed, {devices_failed} failed"
    )
}

fn estimate_text(estimate: &FuotaEstimate) -> String {
    let FuotaEstimate { fragments, fragment_size, parity_fragments, gateway_count, .. } = estimate;
    let limit = estimate.duty_cycle_permille.map_or_else(String::new, |permille| {
        let verb = if estimate.is_paced { "slowed by" } else { "within" };
        format!(", {verb} the duty cycle of {} %", f64::from(permille) / 10.0)
    });
    let mut lines = vec![
        format!(
            "fragments  {fragments} of {fragment_size} bytes, and {parity_fragments} for parity"
        ),
        format!("gateways   {gateway_count}, each {} on the air", span(estimate.airtime_seconds)),
        format!("set-up     {}", span(estimate.setup_seconds)),
        format!("transfer   {}{limit}", span(estimate.transfer_seconds)),
        format!("in all     about {}", span(estimate.total_seconds)),
    ];
    lines.extend(estimate.warnings.iter().map(|text| format!("warning    {}", clean(text))));
    lines.join("\n")
}

/// Formats a duration in its two largest units.
fn span(seconds: u64) -> String {
    let minutes = seconds / 60;
    let hours = minutes / 60;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3_600 => format!("{minutes} min {} s", seconds % 60),
        3_600..86_400 => format!("{hours} h {} min", minutes % 60),
        _ => format!("{} d {} h", hours / 24, hours % 24),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_duration_has_two_units() {
        let texts = [59, 61, 7_380, 180_000].map(super::span);
        assert_eq!(texts, ["59 s", "1 min 1 s", "2 h 3 min", "2 d 2 h"]);
    }
}
