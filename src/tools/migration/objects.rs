//! Copies a tenant with its profiles, gateways, applications and integrations.

use api::ops;
use client::{Call, CliError};
use serde_json::{Value, json};

use super::{Migration, found, refusal, text};

pub(super) const CHANGED_HERE: &str = "it was changed here later; --overwrite replaces it";

/// A kind of object.
pub(super) struct Kind<C> {
    /// Its name in the report.
    pub(super) word: &'static str,
    /// Its field in requests and responses.
    pub(super) field: &'static str,
    /// The field of its id.
    pub(super) id: &'static str,
    /// The call that reads it here.
    pub(super) get: fn(String) -> C,
}

const TENANT: Kind<ops::GetTenant> =
    Kind { word: "tenant", field: "tenant", id: "id", get: ops::GetTenant };
const APPLICATION: Kind<ops::GetApplication> =
    Kind { word: "application", field: "application", id: "id", get: ops::GetApplication };
const PROFILE: Kind<ops::GetDeviceProfile> =
    Kind { word: "profile", field: "deviceProfile", id: "id", get: ops::GetDeviceProfile };
const GATEWAY: Kind<ops::GetGateway> =
    Kind { word: "gateway", field: "gateway", id: "gatewayId", get: ops::GetGateway };

/// The kind in ChirpStack's list, the method that reads it, and the end of its path here.
const INTEGRATIONS: [[&str; 3]; 3] = [
    ["HTTP", "ApplicationService/GetHttpIntegration", "http"],
    ["INFLUX_DB", "ApplicationService/GetInfluxDbIntegration", "influxdb"],
    ["THINGS_BOARD", "ApplicationService/GetThingsBoardIntegration", "thingsboard"],
];
const WINDOWS: [&str; 4] = ["rx1Delay", "rx1DrOffset", "rx2Dr", "rx2Frequency"];

impl Migration<'_> {
    pub(super) fn copy_tenant(&mut self, id: &str) -> Result<(), CliError> {
        let tenant = self.source.get("TenantService/Get", &json!({"id": id}))?;
        let tenant = tenant
            .ok_or_else(|| CliError::Usage(format!("the other server has no tenant {id}")))?;
        if !self.copy(&TENANT, &tenant)? {
            return Ok(());
        }
        let own = json!({"tenantId": id, "tenantOnly": true});
        for profile in self.source.list("DeviceProfileService/List", own.clone(), "id")?.keys() {
            self.copy_profile(profile)?;
        }
        let gateways: Vec<_> = self
            .source
            .list("GatewayService/List", own.clone(), "gatewayId")?
            .into_values()
            .collect();
        for gateway in self.source.get_each("GatewayService/Get", &gateways)? {
            self.copy(&GATEWAY, &gateway)?;
        }
        self.copy_relay_gateways(id)?;
        let applications: Vec<_> =
            self.source.list("ApplicationService/List", own, "id")?.into_values().collect();
        for application in self.source.get_each("ApplicationService/Get", &applications)? {
            if self.copy(&APPLICATION, &application)? {
                let id = text(&application["application"]["id"]);
                let name = text(&application["application"]["name"]);
                self.copy_integrations(id, name)?;
                self.copy_devices(id)?;
                self.copy_relay_devices(id)?;
                self.copy_groups(text(&tenant["tenant"]["id"]), id)?;
            }
        }
        Ok(())
    }

    /// Takes the response of a `Get`. Returns whether the object is here now, or would be.
    pub(super) fn copy(&mut self, kind: &Kind<impl Call>, read: &Value) -> Result<bool, CliError> {
        let Kind { word, field, id, get } = *kind;
        let Some(theirs) = read[field].as_object() else { return Ok(false) };
        let name = text(&read[field]["name"]);
        let old = self.json_here(get(text(&read[field][id]).into()))?;
        // The fields that only this server has stay as they are.
        let mut object = old[field].as_object().cloned().unwrap_or_default();
        object.remove("model");
        object.extend(theirs.clone());
        let updated_at = (!self.options.overwrite).then_some(&read["updatedAt"]);
        let body = json!({field: object, "updatedAt": updated_at, "dryRun": self.options.dry_run});
        match refusal(self.here.post("/api/v1/objects/import", &body))? {
            Ok(verdict) if verdict["action"] == "KEPT" => {
                self.report.keep(word, name, CHANGED_HERE)
            }
            Ok(verdict) => {
                self.report.count(word, text(&verdict["action"]));
                if let warning = text(&verdict["warning"])
                    && !warning.is_empty()
                {
                    self.report.remark(word, name, warning);
                }
            }
            Err(why) => {
                self.report.refuse(word, name, &why);
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Copies a profile once. Returns the receive windows of its devices, or `None` if it is not
    /// here.
    pub(super) fn copy_profile(&mut self, id: &str) -> Result<Option<Value>, CliError> {
        if let Some(known) = self.profiles.get(id) {
            return Ok(known.clone());
        }
        let Some(mut read) = self.source.get("DeviceProfileService/Get", &json!({"id": id}))?
        else {
            return Ok(None);
        };
        let profile = &mut read["deviceProfile"];
        let windows = self.windows_of(profile);
        self.choose_plan(profile, &windows)?;
        self.adapt(profile)?;
        if !self.source.has_regions() {
            self.keep_told_windows(profile)?;
        }
        let windows = self.copy(&PROFILE, &read)?.then_some(windows);
        self.profiles.insert(id.to_owned(), windows.clone());
        Ok(windows)
    }

    /// ChirpStack keeps the receive windows in its region file, and a profile can only lengthen the
    /// delay. It moves ABP devices to them, too.
    fn windows_of(&mut self, profile: &mut Value) -> Value {
        let options = self.options;
        let regions = self.source.regions_of(profile);
        let given = [
            options.rx1_delay.map(u32::from),
            options.rx1_dr_offset.map(u32::from),
            options.rx2_dr.map(u32::from),
            options.rx2_frequency,
        ];
        let mut windows = json!({});
        for (name, given) in WINDOWS.into_iter().zip(given) {
            let told = regions.first().and_then(|region| region[name].as_u64());
            if given.is_none() && regions.iter().any(|region| region[name].as_u64() != told) {
                let why = format!(
                    "its region has configurations with different `{name}`, and the first counts"
                );
                self.report.remark("profile", text(&profile["name"]), &why);
            }
            windows[name] = given.map(u64::from).or(told).into();
        }
        if let Some(delay) =
            windows["rx1Delay"].as_u64().max(profile["rx1Delay"].as_u64()).filter(|it| *it > 0)
        {
            (windows["rx1Delay"], profile["rx1Delay"]) = (delay.into(), delay.into());
        }
        windows
    }

    /// An earlier run with `--user` has learnt more than this one can.
    fn keep_told_windows(&self, profile: &mut Value) -> Result<(), CliError> {
        let get = ops::GetDeviceProfile(text(&profile["id"]).into());
        let Some(old) = self.find_here(get)? else { return Ok(()) };
        let old = old.body.device_profile;
        if self.options.rx1_delay.is_none() && profile["rx1Delay"] == 0 {
            profile["rx1Delay"] = old.rx1_delay.into();
        }
        let has_plan = old.channel_plan.is_some_and(|plan| plan.starts_with("chirpstack_"));
        if has_plan || text(&profile["regionConfigId"]).is_empty() {
            profile["regionConfigId"] = old.region_config_id.into();
        }
        Ok(())
    }

    /// Switches off what this server lacks, and adds maker and model.
    fn adapt(&mut self, profile: &mut Value) -> Result<(), CliError> {
        let name = text(&profile["name"]).to_owned();
        // There 0 means one second, as on the air; here it means `rx1Delay`.
        if profile["supportsOtaa"] == false && profile["abpRx1Delay"] == 0 {
            profile["abpRx1Delay"] = 1.into();
        }
        if !["", "default"]
            .contains(&text(&std::mem::replace(&mut profile["adrAlgorithmId"], "default".into())))
        {
            self.report.remark("profile", &name, "the default ADR replaces its algorithm");
        }
        if !text(&profile["deviceId"]).is_empty()
            && let Some(model) = self
                .source
                .get("DeviceProfileService/GetDevice", &json!({"id": profile["deviceId"]}))?
            && let Some(maker) = self.source.get(
                "DeviceProfileService/GetVendor",
                &json!({"id": model["device"]["vendorId"]}),
            )?
        {
            profile["model"] = json!({"name": model["device"]["name"], "vendor": maker["vendor"]});
        }
        Ok(())
    }

    fn copy_integrations(&mut self, application: &str, name: &str) -> Result<(), CliError> {
        let request = json!({"applicationId": application});
        let listed =
            self.source.get("ApplicationService/ListIntegrations", &request)?.unwrap_or_default();
        let kinds = listed["result"].as_array().into_iter().flatten().map(|one| text(&one["kind"]));
        for kind in kinds.filter(|kind| *kind != "MQTT_GLOBAL") {
            let name = format!("{kind} of {name}");
            let Some([_, method, end]) = INTEGRATIONS.into_iter().find(|one| one[0] == kind) else {
                self.report.refuse("integration", &name, "this server does not have this kind");
                continue;
            };
            if let Some(theirs) = self.source.get(method, &request)? {
                // The import of the application has checked that its id is a UUID.
                let path = format!("/api/applications/{application}/integrations/{end}");
                self.copy_integration(&path, &name, &theirs)?;
            }
        }
        Ok(())
    }

    fn copy_integration(&mut self, path: &str, name: &str, theirs: &Value) -> Result<(), CliError> {
        let old = found(self.here.get(path))?;
        let is_same = |old: &Value| {
            let ours = old["integration"].as_object().into_iter().flatten();
            ours.into_iter()
                .all(|(field, it)| *it == "" || sorted(it) == sorted(&theirs["integration"][field]))
        };
        let (action, written) = match &old {
            Some(old) if is_same(old) => ("unchanged", None),
            Some(_) if !self.options.overwrite => {
                self.report.keep("integration", name, "it differs here; --overwrite replaces it");
                return Ok(());
            }
            Some(_) => ("changed", (!self.options.dry_run).then(|| self.here.put(path, theirs))),
            None => ("created", (!self.options.dry_run).then(|| self.here.post(path, theirs))),
        };
        match written.map(refusal).transpose()? {
            Some(Err(why)) => self.report.refuse("integration", name, &why),
            Some(Ok(_)) | None => self.report.count("integration", action),
        }
        Ok(())
    }
}

/// A list of URLs has no order.
fn sorted(value: &Value) -> Vec<String> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut parts: Vec<_> = text.split(',').map(|part| part.trim().to_owned()).collect();
    parts.sort();
    parts
}
