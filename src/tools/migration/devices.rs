//! Copies the devices of an application with their keys, sessions and queues.
//!
//! A device belongs to the server that has heard it last. Once that is this one, nothing of the
//! device is touched, so a run after the gateways have moved cannot undo a join.

use std::collections::BTreeMap;

use api::ops;
use client::{CliError, Client};
use clock::WallTime;
use serde_json::{Value, json};

use super::objects::CHANGED_HERE;
use super::{Migration, refusal, remarks, text};

/// Number of devices in one import, which has to stay below the size limit of a request.
pub(super) const BATCH: usize = 50;
const IMPORT: &str = "/api/v1/devices/import-many";

fn time(value: &Value) -> Option<WallTime> {
    value.as_str()?.parse().ok()
}

/// ChirpStack does not tell its JoinNonce, which counts a device's joins. The hours since 1970 are
/// more than a device has DevNonces, and more again at a later migration.
fn join_nonce() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / 3_600
}

impl Migration<'_> {
    pub(super) fn copy_devices(&mut self, application: &str) -> Result<(), CliError> {
        let request = json!({"applicationId": application, "orderBy": "DEV_EUI"});
        let listed = self.source.list("DeviceService/List", request, "devEui")?;
        let requests: Vec<_> = listed.keys().map(|eui| json!({"devEui": eui})).collect();
        let has_application = self.find_here(ops::GetApplication(application.into()))?.is_some();
        for requests in requests.chunks(BATCH) {
            let read = |method| self.source.get_each(method, requests);
            // The counters are read last, so that they are the newest.
            let (devices, keys) = (read("DeviceService/Get")?, read("DeviceService/GetKeys")?);
            let (queues, sessions) =
                (read("DeviceService/GetQueue")?, read("DeviceService/GetActivation")?);
            let mut batch = Vec::new();
            for (at, device) in devices.iter().enumerate().filter(|(_, value)| !value.is_null()) {
                batch.extend(self.import_of(device, [&keys[at], &queues[at], &sessions[at]])?);
            }
            self.import(batch, has_application)?;
        }
        Ok(())
    }

    fn import_of(
        &mut self,
        read: &Value,
        [keys, queue, activation]: [&Value; 3],
    ) -> Result<Option<Value>, CliError> {
        let eui = text(&read["device"]["devEui"]);
        let Some(windows) = self.copy_profile(text(&read["device"]["deviceProfileId"]))? else {
            self.report.refuse("device", eui, "its profile is not here");
            return Ok(None);
        };
        let mut import = json!({"device": read["device"], "deviceKeys": keys["deviceKeys"]});
        import["queue"] = queue["result"].clone();
        if let Some(mut session) = activation["deviceActivation"].as_object().cloned() {
            session.remove("devEui");
            take_over_context(&mut session, &activation["joinServerContext"]);
            // An ABP device that has sent nothing yet still has the windows of its profile.
            let is_configured = !keys.is_null() || session["fCntUp"].as_u64() > Some(1);
            session
                .extend(windows.as_object().filter(|_| is_configured).cloned().unwrap_or_default());
            import["session"] = session.into();
        }
        if let Some(old) = self.find_here(ops::GetDevice(eui.into()))? {
            if old.last_seen_at > time(&read["lastSeenAt"]) {
                self.report.keep("device", eui, "it has moved: this server has heard it last");
                return Ok(None);
            }
            self.keep_what_is_newer(&mut import, read, keys, &old.json)?;
            let ours = self.json_here(ops::GetActivation(eui.into()))?;
            // Neither server tells when a device was activated by hand.
            if keys.is_null()
                && !self.options.overwrite
                && remarks::are_other_sessions(&ours["deviceActivation"], &import["session"])
            {
                let why = "it is activated with other keys here; --overwrite replaces them";
                self.report.keep("device", eui, why);
                return Ok(None);
            }
            if let Some(why) =
                remarks::about_sessions(&ours["deviceActivation"], &import["session"])
            {
                self.report.remark("device", eui, why);
            }
        }
        remarks::adapt(&mut import).iter().for_each(|why| self.report.remark("device", eui, why));
        Ok(Some(import))
    }

    /// Leaves the settings and keys of a device that were changed here later. Its session moves on.
    fn keep_what_is_newer(
        &mut self,
        import: &mut Value,
        read: &Value,
        keys: &Value,
        old: &Value,
    ) -> Result<(), CliError> {
        let eui = text(&read["device"]["devEui"]);
        let differs = |ours: &Value, theirs: &Value, field: &str| {
            let is_blank =
                |value: &Value| text(value).bytes().all(|byte| byte == b'0') && value.is_string();
            let mut fields = ours[field].as_object().into_iter().flatten();
            let is_other = fields.any(|(name, value)| {
                *value != theirs[field][name]
                    && !(is_blank(value) && is_blank(&theirs[field][name]))
            });
            is_other && !theirs.is_null() && time(&ours["updatedAt"]) > time(&theirs["updatedAt"])
        };
        if !self.options.overwrite {
            let our_keys = self.json_here(ops::GetDeviceKeys(eui.into()))?;
            if differs(old, read, "device") {
                import["device"] = json!({"devEui": eui});
                self.report.remark("device", eui, &format!("settings kept: {CHANGED_HERE}"));
            }
            if differs(&our_keys, keys, "deviceKeys") {
                import["deviceKeys"] = Value::Null;
                self.report.remark("device", eui, &format!("keys kept: {CHANGED_HERE}"));
            }
        }
        self.drop_sent_items(eui, &import["queue"])
    }

    /// An import without a queue leaves the one that is here, although the other server has sent
    /// those downlinks since the last run.
    fn drop_sent_items(&mut self, eui: &str, theirs: &Value) -> Result<(), CliError> {
        let queue = ops::GetQueue { device: eui.into(), count_only: false };
        if theirs.get(0).is_none() && self.here.call(queue)?.total_count != 0 {
            self.report.remark("device", eui, "its queue is emptied, as it is empty there");
            if !self.options.dry_run {
                self.here.call(ops::FlushQueue(eui.into()))?;
            }
        }
        Ok(())
    }

    fn import(&mut self, mut batch: Vec<Value>, has_application: bool) -> Result<(), CliError> {
        if self.options.dry_run {
            // The server cannot check a device whose application or profile is not there yet.
            let mut has_profile = BTreeMap::new();
            for id in batch.iter().filter_map(|import| import["device"]["deviceProfileId"].as_str())
            {
                if !has_profile.contains_key(id) {
                    has_profile.insert(
                        id.to_owned(),
                        self.find_here(ops::GetDeviceProfile(id.into()))?.is_some(),
                    );
                }
            }
            let is_new = |import: &mut Value| {
                !has_application
                    || has_profile.get(text(&import["device"]["deviceProfileId"])) == Some(&false)
            };
            for _ in batch.extract_if(.., is_new) {
                self.report.count("device", "created");
                self.report.note("a dry run cannot check devices of new applications or profiles");
            }
        }
        let mut options = json!({"replaceSession": true, "replaceKeys": true});
        options["dryRun"] = self.options.dry_run.into();
        options["joinNonce"] = join_nonce().into();
        let verdicts = send(self.here, &batch, &options)?;
        for (import, verdict) in batch.iter().zip(&verdicts) {
            let eui = text(&import["device"]["devEui"]);
            match text(&verdict["action"]) {
                "REFUSED" => self.report.refuse("device", eui, text(&verdict["error"])),
                action => self.report.count("device", action),
            }
            for note in verdict["notes"].as_array().into_iter().flatten() {
                self.report.remark("device", eui, text(note));
            }
        }
        Ok(())
    }
}

/// Returns a verdict for each device. An import is all or nothing, so one that is refused is
/// halved until the device at fault is alone.
pub(super) fn send(
    here: &Client,
    batch: &[Value],
    options: &Value,
) -> Result<Vec<Value>, CliError> {
    if batch.is_empty() {
        return Ok(Vec::new());
    }
    let mut body = options.clone();
    body["devices"] = json!(batch);
    match refusal(here.post(IMPORT, &body))? {
        Ok(report) => Ok(report["devices"].as_array().cloned().unwrap_or_default()),
        Err(why) if batch.len() == 1 => {
            let why = why.trim_start_matches("devices[0]: ").split(" (nothing was written").next();
            Ok(vec![json!({"action": "REFUSED", "error": why})])
        }
        Err(_) => {
            let (first, second) = batch.split_at(batch.len() / 2);
            Ok([send(here, first, options)?, send(here, second, options)?].concat())
        }
    }
}

/// Gives a session what its join server has sent in place of a readable AppSKey.
///
/// ChirpStack shows a wrapped key as if it were the AppSKey, and hides its label if the session
/// also has a SessionKeyID. The application then has only that id.
fn take_over_context(session: &mut serde_json::Map<String, Value>, context: &Value) {
    let is_readable = session.get("appSKey").is_some_and(|key| text(key).len() == 32);
    if context.is_object() && !is_readable {
        session.remove("appSKey");
        session.insert("joinServerContext".into(), context.clone());
    }
}
