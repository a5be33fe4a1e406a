//! Imports the devices of a backup. Of a device that exists here, only the session can change, and
//! only on request.

use std::collections::BTreeMap;

use api::ops;
use api::wire::{DeviceToImport, GivenDevice, ImportedSession, ListQuery};
use client::CliError;
use clock::WallTime;
use device_file::lorawan_server::{DEV_ADDR_TAG, Device};
use lorawan::MAX_FCNT_GAP;
use serde_json::{Value, json};

use super::{EXISTS, Import, Placed};
use crate::devices::{BATCH, send};
use crate::text;

const MUST_JOIN: &str = "its new session has the old address, whose downlink counter here is too \
                         far ahead: the device has to join again, or with ABP needs a new address";

impl Import<'_> {
    pub(super) fn add_devices(
        &mut self,
        devices: Vec<Device>,
        parents: &BTreeMap<String, [Placed; 2]>,
    ) -> Result<(), CliError> {
        let listed = self.here.all(ops::ListDevices, self.of_tenant())?;
        let last_seen: BTreeMap<&String, Option<WallTime>> =
            listed.iter().map(|one| (&one.dev_eui, one.last_seen_at)).collect();
        let holders: BTreeMap<&String, &String> = listed
            .iter()
            .filter_map(|one| Some((one.tags.get(DEV_ADDR_TAG)?, &one.dev_eui)))
            .collect();
        let (mut new, mut sessions) = (Vec::new(), Vec::new());
        for Device { mut import, profile, last_seen_at } in devices {
            let eui = import.device.dev_eui.clone();
            let holder = import.session.as_ref().and_then(|one| holders.get(&one.dev_addr));
            // Two devices with one session would use the same downlink counters.
            if let Some(other) = holder.filter(|other| other.as_str() != eui) {
                let why = format!("an earlier import has given its session to device {other}");
                self.report.refuse("device", &eui, &why);
                continue;
            }
            if let Some(session) = &import.session
                && let Some(other) = self.other_holder(&eui, session)?
            {
                let why = format!("device {other} has its address and network key here");
                self.report.refuse("device", &eui, &why);
                continue;
            }
            match (last_seen.get(&eui), &parents[&profile]) {
                (Some(seen), _) if *seen > last_seen_at.parse::<WallTime>().ok() => {
                    self.report.keep("device", &eui, "it has moved: this server has heard it last");
                }
                (Some(_), _) if import.session.is_none() => {
                    self.report.keep("device", &eui, EXISTS)
                }
                (Some(_), _) => {
                    if let Some(session) = &import.session
                        && self.would_miss_downlinks(&eui, session)?
                    {
                        self.report.remark("device", &eui, MUST_JOIN);
                    }
                    sessions.push(json!(only_session(import)));
                }
                (None, [Placed::Here(application), Placed::Here(profile)]) => {
                    import.device.application_id = Some(application.clone());
                    import.device.device_profile_id = Some(profile.clone());
                    new.push(json!(import));
                }
                (None, both) if both.contains(&Placed::Refused) => {
                    self.report.refuse("device", &eui, "its application or profile was refused");
                }
                (None, _) => self.report.count("device", "created"),
            }
        }
        self.send_all(&new, &json!({"newOnly": true, "dryRun": self.options.dry_run}))?;
        let only_compares = self.options.dry_run || !self.options.replace_session;
        self.send_all(&sessions, &json!({"replaceSession": true, "dryRun": only_compares}))
    }

    /// Returns another device, of any tenant, that has this session.
    fn other_holder(&self, eui: &str, given: &ImportedSession) -> Result<Option<String>, CliError> {
        let query = ListQuery { search: given.dev_addr.clone(), ..ListQuery::default() };
        let find = |query| ops::FindDevices { query, ..ops::FindDevices::default() };
        for one in self.here.all(find, query)? {
            if one.dev_eui != eui && self.has_same_key(&one.dev_eui, given)? == Some(true) {
                return Ok(Some(one.dev_eui));
            }
        }
        Ok(None)
    }

    /// Compares the network keys; `None` if the device does not have the address of `given` here.
    fn has_same_key(&self, eui: &str, given: &ImportedSession) -> Result<Option<bool>, CliError> {
        let ours = self.here.call(ops::GetActivation(eui.into()))?.body.device_activation;
        let ours = ours.filter(|ours| ours.dev_addr.eq_ignore_ascii_case(&given.dev_addr));
        Ok(ours.map(|ours| ours.nwk_s_enc_key.eq_ignore_ascii_case(&given.nwk_s_enc_key)))
    }

    /// The server never lowers the downlink counter of an address, even for new keys.
    fn would_miss_downlinks(&self, eui: &str, given: &ImportedSession) -> Result<bool, CliError> {
        if self.has_same_key(eui, given)? != Some(false) {
            return Ok(false);
        }
        let next = self.here.call(ops::GetNextFCntDown(eui.into()))?.body.f_cnt_down;
        let last = given.n_f_cnt_down.saturating_sub(1 + u32::from(self.options.skip_downlinks));
        Ok(next.saturating_sub(last) >= MAX_FCNT_GAP)
    }

    fn send_all(&mut self, imports: &[Value], options: &Value) -> Result<(), CliError> {
        for batch in imports.chunks(BATCH) {
            for (import, verdict) in batch.iter().zip(send(self.here, batch, options)?) {
                let eui = text(&import["device"]["devEui"]);
                match text(&verdict["action"]) {
                    "REFUSED" => self.report.refuse("device", eui, text(&verdict["error"])),
                    "KEPT" => self.report.refuse("device", eui, "another tenant has it here"),
                    "CHANGED" if !self.options.replace_session => {
                        let why = "the backup has another session or later counters; \
                                   --replace-session takes them";
                        self.report.keep("device", eui, why);
                    }
                    action => self.report.count("device", action),
                }
                for note in verdict["notes"].as_array().into_iter().flatten() {
                    self.report.remark("device", eui, text(note));
                }
            }
        }
        Ok(())
    }
}

fn only_session(import: DeviceToImport) -> DeviceToImport {
    let DeviceToImport { device, session, region, .. } = import;
    let GivenDevice { dev_eui, mut tags, .. } = device;
    tags.retain(|name, _| name == DEV_ADDR_TAG);
    let device = GivenDevice { dev_eui, tags, ..GivenDevice::default() };
    DeviceToImport { device, session, region, ..DeviceToImport::default() }
}
