//! Exports devices in the form that an import takes.
//!
//! A page begins at a DevEUI, not at an offset, so a device that is added or deleted during an
//! export moves no other device to a page that was already read.

use lorawan::{DevEui, Region};
use mac::{DeviceSession, MacProfile, Sealed};
use secrets::aad_root;
use store::audit::Subject;
use store::model::Device;

use crate::context::{PAGE_MAX, RequestContext, denied, parse_eui};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, ResponseFormat};
use crate::ops::devices::activation::newest_session;
use crate::ops::devices::join_server_context::context_to_wire;
use crate::wire::{
    DeviceKeys, DeviceToImport, DevicesExport, ExportQuery, GivenDevice, ImportedSession,
};

/// Read a page of devices in the form that an import takes.
#[derive(Clone, Debug)]
pub struct ExportDevices(pub ExportQuery);

impl ExportDevices {
    fn of(params: &Params, from: String) -> ApiResult<Self> {
        Ok(Self(ExportQuery {
            tenant_id: params.text("tenantId"),
            application_id: params.text("applicationId"),
            from,
            keys: params.flag("keys")?,
            sessions: params.flag("sessions")?,
        }))
    }
}

const FILE_QUERY: &[&str] = &["tenantId", "applicationId", "keys", "sessions"];

#[endpoint(PerObject, List, GET "/api/v1/devices/export" {
    summary: "Up to 1,000 devices in the form that an import takes.",
    query: &["tenantId", "applicationId", "from", "keys", "sessions"],
    parse: |params| Self::of(params, params.text("from")),
}, GET "/api/v1/devices/export.csv" {
    summary: "All devices as a CSV file.",
    query: FILE_QUERY,
    form: ResponseFormat::DevicesCsv,
    parse: |params| Self::of(params, String::new()),
}, GET "/api/v1/devices/export.jsonl" {
    summary: "All devices, one JSON object a line.",
    query: FILE_QUERY,
    form: ResponseFormat::DevicesJsonLines,
    parse: |params| Self::of(params, String::new()),
})]
async fn export_devices(cx: RequestContext, call: ExportDevices) -> ApiResult<DevicesExport> {
    let ExportDevices(query) = call;
    let state = &cx.state;
    let scope = cx.filter_scope(&query.tenant_id)?;
    let application = match query.application_id.as_str() {
        "" => None,
        text => Some(cx.application(text)?.id),
    };
    let first = match query.from.as_str() {
        "" => DevEui::from_be_bytes([0; 8]),
        text => parse_eui("from", text)?,
    };
    let mut all = state.devices_from(first).filter(|one| {
        let is_wanted = |tenant| scope.covers_in(Some(tenant), Some(one.application_id));
        application.is_none_or(|id| id == one.application_id)
            && state.tenant_of(one.application_id).is_some_and(is_wanted)
    });
    let page = all.by_ref().take(usize::try_from(PAGE_MAX).unwrap_or(usize::MAX));
    let devices = page.map(|one| cx.exported(one, &query)).collect::<Result<_, _>>()?;
    let subject = match (application, query.tenant_id.as_str()) {
        (Some(id), _) => Subject::Application(id),
        (None, "") if cx.caller.is_admin => Subject::Cluster,
        (None, tenant) => cx.tenant(tenant).map_or(Subject::Cluster, |one| Subject::Tenant(one.id)),
    };
    cx.trail.reveals("export_devices", subject);
    cx.trail.details(match (query.keys, query.sessions) {
        (true, true) => "with keys and sessions",
        (true, false) => "with keys",
        (false, true) => "with sessions",
        (false, false) => "",
    });
    let next_from = all.next().map_or_else(String::new, |one| one.dev_eui.to_string());
    Ok(DevicesExport { devices, next_from })
}

impl RequestContext {
    fn exported(&self, one: &Device, query: &ExportQuery) -> ApiResult<DeviceToImport> {
        let application = self.application(&one.application_id.to_string())?;
        let tenant = application.tenant_id;
        let may_change = self.rights_in(application.id).devices;
        if (query.keys || query.sessions) && !may_change {
            return Err(denied("a device administrator of each exported device"));
        }
        let profile = self.profile_of(one)?;
        // A name also means something on another server. The id stands in for an ambiguous name.
        let application_id = match self.application(&application.name) {
            Ok(found) if found.id == application.id => application.name.clone(),
            Ok(_) | Err(_) => application.id.to_string(),
        };
        let device_profile_id = match self.profile(&profile.name, Some(tenant)) {
            Ok(found) if found.id == profile.id => profile.name.clone(),
            Ok(_) | Err(_) => profile.id.to_string(),
        };
        let session = newest_session(one).filter(|_| query.sessions);
        Ok(DeviceToImport {
            keys_by_profile: false,
            device: GivenDevice {
                dev_eui: one.dev_eui.to_string(),
                name: Some(one.name.clone()),
                default_name: None,
                description: Some(one.description.clone()),
                application_id: Some(application_id),
                device_profile_id: Some(device_profile_id),
                skip_fcnt_check: Some(one.skip_f_cnt_check),
                is_disabled: Some(one.is_disabled),
                variables: crate::secret_variables::shown(&one.variables, may_change),
                tags: one.tags.clone(),
                join_eui: one.join_eui.map(|eui| eui.to_string()),
            },
            device_keys: query.keys.then(|| self.exported_keys(one, &profile.mac)).flatten(),
            session: session.map(|session| self.exported_session(one, session, &profile.mac)),
            queue: Vec::new(),
            region: Some(profile.mac.region.clone()),
        })
    }

    fn exported_keys(&self, one: &Device, profile: &MacProfile) -> Option<DeviceKeys> {
        let keys = one.keys.as_ref()?;
        let open = |sealed: &Sealed| {
            let opened = self.vault.open(&aad_root(one.dev_eui), sealed);
            opened.map_or_else(String::new, |bytes| hex::encode(&bytes))
        };
        let app_key = keys.app_key.as_deref().filter(|_| profile.mac_version.is_1_1());
        Some(DeviceKeys {
            dev_eui: one.dev_eui.to_string(),
            nwk_key: open(&keys.nwk_key),
            app_key: app_key.map_or_else(String::new, open),
            gen_app_key: keys.gen_app_key.as_deref().map_or_else(String::new, open),
        })
    }

    fn exported_session(
        &self,
        one: &Device,
        session: &DeviceSession,
        profile: &MacProfile,
    ) -> ImportedSession {
        let activation = self.activation_to_wire(one.dev_eui, session, true);
        // In a dynamic plan the indices mean nothing without their frequencies.
        let is_fixed = Region::from_name(&profile.region).is_ok_and(Region::is_fixed_plan);
        ImportedSession {
            dev_addr: activation.dev_addr,
            mac_version: session.mac_version.api_name().to_owned(),
            app_s_key: activation.app_s_key,
            nwk_s_enc_key: activation.nwk_s_enc_key,
            s_nwk_s_int_key: activation.s_nwk_s_int_key,
            f_nwk_s_int_key: activation.f_nwk_s_int_key,
            f_cnt_up: activation.f_cnt_up,
            // Above every counter that a node has reserved, whether it has reported its use or not.
            n_f_cnt_down: session.n_f_cnt_down.next,
            a_f_cnt_down: session.a_f_cnt_down.next,
            rx1_delay: Some(session.rx1_delay_s),
            rx1_dr_offset: Some(session.rx1_dr_offset),
            rx2_dr: Some(session.rx2_dr),
            rx2_frequency: Some(session.rx2_frequency_hz),
            channels: if is_fixed { session.channels.to_string() } else { String::new() },
            dr: session.dr,
            tx_power: session.tx_power,
            nb_trans: session.nb_trans,
            abp: Some(session.abp),
            status_requested_at: None,
            join_server_context: session.join_server.as_deref().map(context_to_wire),
        }
    }
}
