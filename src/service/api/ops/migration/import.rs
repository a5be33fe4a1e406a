//! Imports devices from another server or from a list of keys.
//!
//! If a device already exists, an import changes only the supplied fields, and the response lists
//! the changes. The device's session, its queue and root keys that it has used are replaced only on
//! request, because a list of keys is usually older than they are. With `dryRun`, the server writes
//! nothing. An import is a single command in the Raft log, so either all of its devices are written
//! or none are.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use lorawan::{DevEui, Key};
use mac::transition::AbpActivation;
use mac::{DeviceSession, MacProfile};
use secrets::aad_root;
use store::limits::IMPORT_DEVICES_MAX;
use store::model::{Device, ItemState, QueueItem};
use store::{Command, Id, ImportGuard, ImportedDevice, ImportedKeys, Put, RootKeys};

use crate::ApiError;
use crate::context::{RequestContext, denied, parse_eui};
use crate::endpoint::{ApiResult, endpoint};
use crate::frequency_plan;
use crate::http::schema;
use crate::ops::devices::activation::{
    activated, check_session_version, parse_dev_addr, session_keys, session_version,
};
use crate::ops::devices::batch::{check_region, is_activated};
use crate::ops::devices::join_server_context::context_of_wire;
use crate::ops::profiles::device_profiles::parse_channels;
use crate::wire::{
    self, DeviceChange, DeviceVerdict, DevicesImport, GivenDevice, ImportAction, ImportReport,
    ImportedItem, ImportedSession,
};

/// Maximum number of downlinks that one import can add to the queue of a device.
const IMPORTED_ITEMS_MAX: usize = 256;
/// Half of the 24 bits, so that enough remain.
const JOIN_NONCE_MAX: u32 = 1 << 23;
/// The note about a new device whose session this server has had before.
const WAS_DELETED: &str = "it was deleted here with this address: uplinks that are newer than the \
                           imported counter can be accepted a second time";

/// Import a device from another server (see [`wire::DeviceImport`]).
#[endpoint(Admin, Write, POST "/api/v1/devices/import" {
    summary: "Import a device from another server, with its activation.",
    body: schema::<wire::DeviceImport>,
    example: r#"{"device": {"devEui": "70b3d57ed0001234", "name": "room-5",
                "applicationId": "office", "deviceProfileId": "room-sensor"},
                "deviceKeys": {"nwkKey": "00112233445566778899aabbccddeeff"},
                "session": {"devAddr": "01020304",
                "nwkSEncKey": "00112233445566778899aabbccddeeff",
                "appSKey": "ffeeddccbbaa99887766554433221100", "fCntUp": 8, "nFCntDown": 5},
                "queue": [{"fPort": 10, "data": "AQI="}]}"#,
    parse: |params| Ok(Self(Box::new(params.whole::<wire::DeviceImport>()?))),
})]
async fn import_device(
    cx: RequestContext,
    import: Box<wire::DeviceImport>,
) -> ApiResult<DeviceVerdict> {
    let import = *import;
    let wire::DeviceImport { device, device_keys, session, queue, .. } = import;
    let options = DevicesImport {
        replace_session: import.replace_session,
        replace_keys: import.replace_keys,
        ..DevicesImport::default()
    };
    let given = wire::DeviceToImport {
        device,
        device_keys,
        session,
        queue,
        region: None,
        keys_by_profile: false,
    };
    let mut verdict = DeviceVerdict::default();
    match cx.import_of(given, &options, &mut verdict)? {
        Some(one) => cx.commit([Command::ImportDevices(vec![one])]).await.map(|_| verdict),
        None => Ok(verdict),
    }
}

/// Import many devices, or only report what the import would change.
#[endpoint(PerObject, Write, POST "/api/v1/devices/import-many" {
    summary: "Import up to 256 devices, all or none; with `dryRun` only show what would be done.",
    body: schema::<DevicesImport>,
    example: r#"{"applicationId": "office", "deviceProfileId": "room-sensor", "dryRun": true,
                "devices": [{"device": {"devEui": "70b3d57ed0001234", "name": "room-5"},
                "deviceKeys": {"nwkKey": "00112233445566778899aabbccddeeff"}}]}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn import_devices(cx: RequestContext, mut import: DevicesImport) -> ApiResult<ImportReport> {
    let count = import.devices.len();
    if count > IMPORT_DEVICES_MAX {
        let why = format!("{count} devices, at most {IMPORT_DEVICES_MAX} in one request");
        return Err(ApiError::invalid("devices", why));
    }
    if let Some(nonce) = import.join_nonce {
        // That of a deleted device becomes the lowest for all new ones.
        cx.need_admin()?;
        if nonce > JOIN_NONCE_MAX {
            return Err(ApiError::invalid("joinNonce", format!("at most {JOIN_NONCE_MAX}")));
        }
    }
    let (devices, dry_run) = (core::mem::take(&mut import.devices), import.dry_run);
    let mut report = ImportReport { dry_run, ..ImportReport::default() };
    let (mut wanted, mut names, mut added) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
    for (at, given) in devices.into_iter().enumerate() {
        let mut verdict = DeviceVerdict::default();
        let one = cx.import_of(given, &import, &mut verdict).and_then(|one| match &one {
            Some(again) if !names.insert(again.put.value.dev_eui) => {
                Err(ApiError::invalid("devEui", "another device of this import has it"))
            }
            Some(new) if verdict.action == ImportAction::Created => {
                cx.count_against_limit(&new.put.value, &mut added).map(|()| one)
            }
            Some(_) | None => Ok(one),
        });
        match one {
            Ok(one) => wanted.extend(one),
            Err(error) if dry_run => {
                (verdict.action, verdict.error) = (ImportAction::Refused, error.to_string());
            }
            Err(error @ ApiError::ResourceExhausted(_)) => return Err(error),
            Err(error) => {
                let why = format!("{error} (nothing was written; dryRun shows every reason)");
                return Err(ApiError::invalid(&format!("devices[{at}]"), why));
            }
        }
        report.count(verdict);
    }
    if dry_run || wanted.is_empty() {
        return Ok(report);
    }
    cx.commit([Command::ImportDevices(wanted)]).await?;
    Ok(report)
}

impl RequestContext {
    /// Checks that the tenant of a new device has room for it, as `apply` will.
    ///
    /// * `added`: the new devices of this import so far, by tenant.
    fn count_against_limit(&self, new: &Device, added: &mut BTreeMap<Id, u64>) -> ApiResult<()> {
        let state = &self.state;
        let tenant = state.tenant_of(new.application_id).and_then(|id| state.tenant(id));
        let Some(tenant) = tenant.filter(|one| one.max_device_count != 0) else { return Ok(()) };
        let limit = u64::from(tenant.max_device_count);
        let room = limit.saturating_sub(state.tenant_device_count(tenant.id));
        let added = added.entry(tenant.id).or_default();
        *added += 1;
        if *added > room {
            let why = format!("this tenant may own {limit} devices, and has room for {room} more");
            return Err(ApiError::ResourceExhausted(why));
        }
        Ok(())
    }

    /// Converts an imported device from its API representation to its Raft command representation.
    fn imported(&self, new: Device, import: wire::DeviceToImport) -> ApiResult<ImportedDevice> {
        if import.queue.len() > IMPORTED_ITEMS_MAX {
            let why = format!("at most {IMPORTED_ITEMS_MAX} downlinks");
            return Err(ApiError::invalid("queue", why));
        }
        let dev_eui = new.dev_eui;
        let profile = &self.profile_of(&new)?.mac;
        let keys = match import.device_keys.filter(|keys| !is_blank(keys)) {
            Some(keys) => Some(self.imported_keys(dev_eui, profile, &keys)?),
            None => None,
        };
        let session = match import.session {
            Some(given) => {
                let session = self.imported_session(&new, profile, &given, keys.is_some())?;
                Some(Box::new(session))
            }
            None => None,
        };
        let queue = import.queue.into_iter().map(|item| self.imported_item(item));
        let queue = queue.collect::<Result<_, _>>()?;
        let updated_at = self.state.device(dev_eui).map(|old| old.updated_at);
        let put = Put { must_exist: Some(updated_at.is_some()), value: new };
        Ok(ImportedDevice { put, keys, session, queue, guard: None, updated_at })
    }

    fn imported_keys(
        &self,
        dev_eui: DevEui,
        profile: &MacProfile,
        keys: &wire::DeviceKeys,
    ) -> ApiResult<ImportedKeys> {
        let RootKeys { nwk_key, app_key, gen_app_key } =
            self.seal_root_keys(dev_eui, profile.mac_version, keys)?;
        Ok(ImportedKeys { nwk_key, app_key, join_nonce: None, gen_app_key })
    }

    fn imported_session(
        &self,
        new: &Device,
        profile: &MacProfile,
        given: &ImportedSession,
        joins: bool,
    ) -> ApiResult<DeviceSession> {
        let keys = session_keys(
            &given.f_nwk_s_int_key,
            &given.s_nwk_s_int_key,
            &given.nwk_s_enc_key,
            &given.app_s_key,
        )?;
        let texts = [&given.f_nwk_s_int_key, &given.s_nwk_s_int_key, &given.nwk_s_enc_key];
        let distinct = BTreeSet::from(
            [&keys.f_nwk_s_int, &keys.s_nwk_s_int, &keys.nwk_s_enc].map(Key::expose),
        );
        let mac_version = match given.mac_version.as_str() {
            "" if distinct.len() == 3 => mac::MacVersion::V1_1_0,
            "" => session_version(profile, &keys, texts),
            text => text.parse().map_err(|error: mac::ParseVersionError| {
                ApiError::invalid("session.macVersion", error.to_string())
            })?,
        };
        check_session_version(mac_version, &keys, texts)?;
        let region = profile
            .region_table()
            .map_err(|error| ApiError::invalid("deviceProfileId", error.to_string()))?;
        let channels = match given.channels.as_str() {
            "" => None,
            text => Some(parse_channels(text, region)?),
        };
        let windows = crate::rx_windows::imported(given, profile, region)?;
        let holder = self.state.device(new.dev_eui).unwrap_or(new);
        let activation = AbpActivation {
            dev_addr: parse_dev_addr(&given.dev_addr)?,
            mac_version,
            keys: self.seal_session(holder, &keys),
            f_cnt_up: given.f_cnt_up,
            n_f_cnt_down: given.n_f_cnt_down,
            a_f_cnt_down: given.a_f_cnt_down,
            rx1_delay_s: Some(windows.rx1_delay_s),
            rx1_dr_offset: Some(windows.rx1_dr_offset),
            rx2_dr: Some(windows.rx2_dr),
            rx2_frequency_hz: Some(windows.rx2_frequency_hz),
            channels,
        };
        let mut session = activated(activation, profile)?;
        if let Some(context) = given.join_server_context.as_ref().filter(|_| keys.app_s.is_none()) {
            session.join_server = Some(Box::new(context_of_wire(context)?));
        }
        let has_keys = joins || holder.keys.is_some() || session.join_server.is_some();
        session.abp = given.abp.unwrap_or(!has_keys && !self.state.may_join_outside(holder));
        if session.abp {
            let boot = profile.boot_windows(region);
            session.boot_windows = (boot != session.windows()).then_some(boot);
        }
        session.dr = given.dr;
        session.tx_power = given.tx_power;
        session.nb_trans = given.nb_trans.max(1);
        session.status_requested_at = given.status_requested_at;
        Ok(session)
    }

    fn imported_item(&self, given: ImportedItem) -> ApiResult<QueueItem> {
        let (is_pending, f_cnt_down) = (given.item.is_pending, given.item.f_cnt_down);
        let since: WallTime = given.sent_at.unwrap_or(self.now.wall);
        let mut item = self.item_of_wire(given.item)?;
        // The device's previous server has already sent this downlink. A downlink stays queued
        // after transmission only while it awaits the device's ACK. A pending downlink must
        // therefore be awaiting an ACK, so there is no need to check its `confirmed` flag.
        if is_pending {
            item.state = ItemState::AwaitsAck { f_cnt_down, since };
        }
        Ok(item)
    }

    /// Returns the data to write for one imported device, or `None` if nothing would change.
    fn import_of(
        &self,
        mut given: wire::DeviceToImport,
        options: &DevicesImport,
        verdict: &mut DeviceVerdict,
    ) -> ApiResult<Option<ImportedDevice>> {
        verdict.dev_eui.clone_from(&given.device.dev_eui);
        let dev_eui: DevEui = parse_eui("devEui", &given.device.dev_eui)?;
        verdict.dev_eui = dev_eui.to_string();
        verdict.notes.extend(given.session.as_ref().and_then(crate::rx_windows::note));
        if given.session.is_some() || !given.queue.is_empty() {
            self.need_admin()?;
        }
        let state = &self.state;
        let old = state.device(dev_eui);
        if old.is_some_and(|old| !self.rights_in(old.application_id).devices) {
            return Err(denied("a device administrator of the tenant that has this device"));
        }
        if old.is_some() && options.new_only {
            verdict.action = ImportAction::Kept;
            return Ok(None);
        }
        let device = self.merged_device(core::mem::take(&mut given.device), old, options, verdict);
        let mut new = self.device_of_wire(dev_eui, device)?;
        let (tenant, default) = (state.tenant_of(new.application_id), &options.device_profile_id);
        let is_foreign = self.profile_of(&new)?.tenant_id.is_some_and(|it| Some(it) != tenant);
        if is_foreign && old.is_none() && !default.is_empty() {
            verdict.notes.push("its profile is another tenant's: not used".to_owned());
            new.device_profile_id = self.profile(default, tenant)?.id;
        }
        state
            .check_registration(&new)
            .map_err(|why| ApiError::invalid("device", why.to_string()))?;
        let profile = &self.profile_of(&new)?.mac;
        if let Some(plan) = given.region.as_deref().filter(|plan| !plan.trim().is_empty()) {
            let note = frequency_plan::check(plan, &profile.region, profile.channels);
            verdict.notes.extend(note.map_err(|why| ApiError::invalid("region", why))?);
        }
        if !profile.mac_version.is_1_1() {
            given.keep_one_root_key().map_err(|why| ApiError::invalid("deviceKeys", why))?;
        }
        let mut one = self.imported(new, given)?;
        one.keys.iter_mut().for_each(|keys| keys.join_nonce = options.join_nonce);
        let has_session = one.session.is_some() || old.is_some_and(is_activated);
        let has_keys = one.keys.is_some() || old.is_some_and(|old| old.keys.is_some());
        verdict.is_keyless = !has_keys && !has_session && !state.may_join_outside(&one.put.value);
        let Some(old) = old else {
            verdict.action = ImportAction::Created;
            if verdict.is_keyless {
                verdict.notes.push("without a key it can neither join nor send".to_owned());
            } else if !has_session && !profile.supports_otaa {
                verdict.notes.push("its profile is for ABP, but it has no session".to_owned());
            }
            if one.session.as_ref().is_some_and(|new| state.has_retired(dev_eui, new.dev_addr)) {
                verdict.notes.push(WAS_DELETED.to_owned());
            }
            return Ok(Some(one));
        };
        verdict.kept_fields = self.retain_changes(old, &mut one, options);
        if one.session.is_none() {
            verdict.notes.extend(check_region(state, old, self.profile_of(&one.put.value)?).err());
        }
        verdict.changes = self.changes(old, &one);
        if verdict.changes.is_empty() {
            verdict.action = ImportAction::Unchanged;
            return Ok(None);
        }
        verdict.action = ImportAction::Changed;
        Ok(Some(one))
    }

    /// Builds the complete device record to store, starting from the fields that the import
    /// supplies. If the import omits a field, an existing device keeps its current value, and a new
    /// device gets the default.
    fn merged_device(
        &self,
        given: GivenDevice,
        old: Option<&Device>,
        defaults: &DevicesImport,
        verdict: &mut DeviceVerdict,
    ) -> wire::Device {
        let state = &self.state;
        let mut place = |text: Option<String>, old: Option<Id>, default: &String, known: bool| {
            let fallback = old.map(|id| id.to_string()).or(Some(default.clone()));
            let fallback = fallback.filter(|text| !text.is_empty());
            match text.filter(|text| !text.is_empty()) {
                // An unknown ID is assumed to come from another server's export.
                Some(text) if !known && fallback.is_some() => {
                    verdict.notes.push(format!("`{text}` is an id of another server: not used"));
                    fallback
                }
                text => text.or(fallback),
            }
            .unwrap_or_default()
        };
        // If this server does not know an application ID or a profile ID, assume that the ID was
        // exported from another server, and ignore it. An existing device then keeps its current
        // application or profile. For a new device, use the default from the import request instead
        // of the unknown ID. An unknown name, unlike an unknown ID, is probably a typo and must not
        // be ignored. Pass a mistyped name through unchanged, so that the user gets a "not found"
        // error.
        let foreign = |text: &Option<String>| text.as_ref().and_then(|text| text.parse().ok());
        let known = foreign(&given.application_id).is_none_or(|id| state.application(id).is_some());
        let application = old.map(|old| old.application_id);
        let application_id =
            place(given.application_id, application, &defaults.application_id, known);
        let id = foreign(&given.device_profile_id);
        let known = id.is_none_or(|id| state.device_profile(id).is_some());
        let profile = old.map(|old| old.device_profile_id);
        let device_profile_id =
            place(given.device_profile_id, profile, &defaults.device_profile_id, known);
        let text = |given: Option<String>, old: Option<&String>| {
            given.or_else(|| old.cloned()).unwrap_or_default()
        };
        let tags = |given: wire::Tags, old: Option<&wire::Tags>| {
            let mut all = old.cloned().unwrap_or_default();
            all.extend(given);
            all
        };
        let join_eui = old.and_then(|old| old.join_eui).map(|eui| eui.to_string());
        let name = old.map(|old| &old.name).or(given.default_name.as_ref());
        wire::Device {
            dev_eui: given.dev_eui,
            name: text(given.name.filter(|name| !name.is_empty()), name),
            description: text(given.description, old.map(|old| &old.description)),
            application_id,
            device_profile_id,
            skip_fcnt_check: given
                .skip_fcnt_check
                .unwrap_or_else(|| old.is_some_and(|old| old.skip_f_cnt_check)),
            is_disabled: given
                .is_disabled
                .unwrap_or_else(|| old.is_some_and(|old| old.is_disabled)),
            variables: tags(given.variables, old.map(|old| &old.variables)),
            tags: tags(given.tags, old.map(|old| &old.tags)),
            join_eui: text(given.join_eui, join_eui.as_ref()),
        }
    }

    /// Removes from the import what the device already has, and what it must keep.
    ///
    /// * Returns the names of what it keeps although the import differs.
    fn retain_changes(
        &self,
        old: &Device,
        one: &mut ImportedDevice,
        options: &DevicesImport,
    ) -> Vec<String> {
        let mut kept = Vec::new();
        let replaces_a_key = self.retain_new_keys(old, &mut one.keys);
        // Until a device is activated, other keys are most likely the correction of a mistake.
        let is_in_use =
            old.keys.as_ref().is_some_and(|keys| is_activated(old) || !keys.dev_nonces.is_empty());
        if is_in_use && replaces_a_key && !options.replace_keys && one.keys.take().is_some() {
            kept.push("keys");
        }
        let same = one.session.as_deref().and_then(|given| same_session(old, given));
        let both = same.zip(one.session.as_deref());
        let has_sent_since = both.is_some_and(|(ours, given)| ours.uplink.last > given.uplink.last);
        if both.is_some_and(|(ours, given)| !is_ahead(given, ours)) {
            one.session = None;
        }
        if !options.replace_session && is_activated(old) && one.session.take().is_some() {
            kept.push(if same.is_some() { "counters" } else { "session" });
        }
        if options.replace_session && one.session.is_none() && same_queue(&old.queue, &one.queue) {
            one.queue.clear();
        }
        // A repeated import would send the same downlinks again.
        let may_have_them = is_activated(old) || !old.queue.is_empty();
        let keeps_queue = if options.replace_session { has_sent_since } else { may_have_them };
        if keeps_queue && !one.queue.is_empty() {
            one.queue.clear();
            kept.push("queue");
        }
        // A join or an uplink can reach the log before the import, and outdate these decisions.
        let relies_on_state = (one.keys.is_some() && old.keys.is_some() && !options.replace_keys)
            || ((one.session.is_some() || !one.queue.is_empty())
                && (same.is_some() || !options.replace_session));
        if relies_on_state {
            one.guard = Some(ImportGuard::of(old));
        }
        kept.into_iter().map(str::to_owned).collect()
    }

    /// Drops root keys that the device has already. Returns whether one of its keys would change: a
    /// first GenAppKey changes none.
    fn retain_new_keys(&self, old: &Device, keys: &mut Option<ImportedKeys>) -> bool {
        let (Some(ours), Some(given)) = (&old.keys, keys.as_mut()) else { return false };
        let open = |sealed: &mac::Sealed| self.vault.open(&aad_root(old.dev_eui), sealed);
        let differ =
            |a: &Option<Box<_>>, b: &Option<_>| a.as_deref().map(open) != b.as_ref().map(open);
        given.gen_app_key =
            given.gen_app_key.take().or_else(|| ours.gen_app_key.as_deref().cloned());
        if open(&ours.nwk_key) != open(&given.nwk_key)
            || (given.app_key.is_some() && differ(&ours.app_key, &given.app_key))
        {
            return true;
        }
        if !differ(&ours.gen_app_key, &given.gen_app_key) {
            *keys = None;
            return false;
        }
        given.app_key = ours.app_key.as_deref().cloned();
        ours.gen_app_key.is_some()
    }

    /// Lists the changes that the import would make to an existing device.
    fn changes(&self, old: &Device, one: &ImportedDevice) -> Vec<DeviceChange> {
        let state = &self.state;
        let new = &one.put.value;
        let mut changes = Vec::new();
        let mut compare = |field: &str, from: String, to: String| {
            if from != to {
                changes.push(DeviceChange { field: field.to_owned(), from, to });
            }
        };
        let application =
            |id| state.application(id).map_or_else(String::new, |one| one.name.clone());
        let profile =
            |id| state.device_profile(id).map_or_else(String::new, |one| one.name.clone());
        let eui = |device: &Device| device.join_eui.map_or_else(String::new, |eui| eui.to_string());
        let flag = |yes: bool| yes.to_string();
        compare("name", old.name.clone(), new.name.clone());
        if old.application_id != new.application_id {
            compare(
                "application",
                application(old.application_id),
                application(new.application_id),
            );
        }
        if old.device_profile_id != new.device_profile_id {
            compare("profile", profile(old.device_profile_id), profile(new.device_profile_id));
        }
        compare("joinEui", eui(old), eui(new));
        compare("skipFcntCheck", flag(old.skip_f_cnt_check), flag(new.skip_f_cnt_check));
        compare("isDisabled", flag(old.is_disabled), flag(new.is_disabled));
        let mut mark = |field: &str, differs: bool| {
            if differs {
                let field = field.to_owned();
                changes.push(DeviceChange { field, ..DeviceChange::default() });
            }
        };
        mark("description", old.description != new.description);
        mark("tags", old.tags != new.tags);
        mark("variables", old.variables != new.variables);
        mark("keys", one.keys.is_some());
        mark("session", one.session.is_some());
        mark("queue", !one.queue.is_empty());
        changes
    }
}

/// Returns whether two queues would send the same. An import without ids draws new ones each time.
fn same_queue(ours: &[QueueItem], given: &[QueueItem]) -> bool {
    let fields =
        |item: &QueueItem| (item.f_port, item.confirmed, item.encrypted_f_cnt, item.expires_at);
    ours.len() == given.len()
        && ours.iter().zip(given).all(|(a, b)| a.data == b.data && fields(a) == fields(b))
}

/// Returns the device's session that has the address and keys of `given`. Comparing the encrypted
/// keys is enough, because unchanged keys keep their ciphertext (see `seal_session`).
fn same_session<'a>(device: &'a Device, given: &DeviceSession) -> Option<&'a DeviceSession> {
    let mut sessions = device.sessions.current_and_pending();
    sessions.find(|ours| ours.keys == given.keys && ours.dev_addr == given.dev_addr)
}

/// Returns whether `given` is a later state of the session `ours`. The uplink counter must not go
/// back, or old frames would be accepted again. The log never lowers a downlink counter.
fn is_ahead(given: &DeviceSession, ours: &DeviceSession) -> bool {
    let later_down = given.n_f_cnt_down.next > ours.n_f_cnt_down.next
        || given.a_f_cnt_down.next > ours.a_f_cnt_down.next;
    given.uplink.last > ours.uplink.last || (given.uplink.last == ours.uplink.last && later_down)
}

fn is_blank(keys: &wire::DeviceKeys) -> bool {
    keys.nwk_key.is_empty() && keys.app_key.is_empty() && keys.gen_app_key.is_empty()
}
