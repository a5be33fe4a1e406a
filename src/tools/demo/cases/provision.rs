//! Registers the gateways and devices of a test case, and brings them into its initial state.

use api::wire::{
    self, DeviceImport, DeviceKeys, DeviceProfile, ImportedItem, ImportedSession, QueueItem,
};
use api::{Operation, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use runtime::SystemClock;

use super::super::embedded::DemoNode;
use super::earlier_uplink::EarlierUplink;
use super::file::{Case, Device, Item, Profile, Session, Step, mac_version, revision, text, unhex};
use super::gateways::Gateways;

/// Registers the profile and the devices, and fills their queues.
pub(super) async fn add_devices(
    case: &Case,
    node: &DemoNode,
    radio: &Gateways,
    application: &str,
) -> Result<(), String> {
    let [profile] = case.provision.device_profiles.as_slice() else {
        return Err("only one device profile is understood".into());
    };
    let enters = |class: &str| {
        case.pre.iter().any(|step| {
            let Step::DevicePartialUpdate(one) = step else { return false };
            one.enabled_class.as_deref() == Some(class)
        })
    };
    let mut profile = DeviceProfile { supports_class_c: enters("C"), ..profile_of(profile) };
    profile.supports_class_b |= enters("B");
    let profile_id = node.profile(profile).await.map_err(text)?;
    let mut devices = case.provision.devices.clone();
    let mut queued: Vec<&Item> = Vec::new();
    for step in &case.pre {
        match step {
            Step::DevicePartialUpdate(update) => {
                let mut devices = devices.iter_mut();
                let Some(device) = devices.find(|device| device.dev_eui == update.dev_eui) else {
                    return Err(format!("no device {} to update", update.dev_eui));
                };
                device.device_session =
                    update.device_session.clone().or(device.device_session.take());
                device.enabled_class = update.enabled_class.clone().or(device.enabled_class.take());
                device.f_cnt_up = update.f_cnt_up.unwrap_or(device.f_cnt_up);
            }
            Step::DeviceProfileUpdate(update) => {
                let mut one = profile_of(update);
                one.id.clone_from(&profile_id);
                node.call("profile", ops::UpdateDeviceProfile(Box::new(one), None).into())
                    .await
                    .map_err(text)?;
            }
            Step::Enqueue(item) => queued.push(item),
            Step::MulticastGroupUpdate(_) | Step::EnqueueMulticast(_) => {}
        }
    }
    for device in &mut devices {
        let earlier = EarlierUplink::prepare(case, device)?;
        let mut import = import_of(case, device, application, &profile_id)?;
        let mine = || queued.iter().filter(|item| item.dev_eui == device.dev_eui);
        for item in mine().filter(|item| item.is_pending) {
            import.queue.push(ImportedItem { item: item_of(item)?, sent_at: None });
        }
        node.call("import", ops::ImportDevice(Box::new(import)).into()).await.map_err(text)?;
        if let Some(earlier) = earlier {
            earlier.send(case, node, radio).await?;
        }
        for item in mine().filter(|item| !item.is_pending) {
            let enqueue = Operation::from(ops::Enqueue { item: item_of(item)?, flush: false });
            node.call("enqueue", enqueue).await.map_err(text)?;
        }
    }
    Ok(())
}

/// Registers the gateways. The node's first tenant stands for that of the devices.
pub(super) async fn add_gateways(case: &Case, node: &DemoNode) -> Result<(), String> {
    let own = case.provision.devices.iter().find_map(|device| device.tenant.as_ref());
    let others = || case.provision.tenants.iter().filter(|tenant| Some(&tenant.name) != own);
    for other in others() {
        let tenant = wire::Tenant {
            name: other.name.clone(),
            can_have_gateways: true,
            private_gateways_up: other.private_gateways_up,
            private_gateways_down: other.private_gateways_down,
            ..wire::Tenant::default()
        };
        node.call("tenant", ops::CreateTenant(tenant).into()).await.map_err(text)?;
    }
    for gateway in &case.provision.gateways {
        let id = &gateway.gateway_id;
        let Some(other) = others().find(|other| gateway.tenant.as_ref() == Some(&other.name))
        else {
            node.gateway(id, id).await.map_err(text)?;
            continue;
        };
        let (gateway_id, name, tenant_id) = (id.clone(), id.clone(), other.name.clone());
        let one = wire::Gateway { gateway_id, name, tenant_id, ..wire::Gateway::default() };
        node.call("gateway", ops::CreateGateway(one).into()).await.map_err(text)?;
    }
    Ok(())
}

fn profile_of(profile: &Profile) -> DeviceProfile {
    let class_b = profile.class_b_params.unwrap_or_default();
    DeviceProfile {
        name: profile.name.clone(),
        region: profile.region.clone(),
        mac_version: mac_version(&profile.mac_version),
        reg_params_revision: revision(&profile.reg_params_revision),
        adr_algorithm_id: profile.adr_algorithm_id.clone(),
        supports_otaa: profile.supports_otaa,
        supports_class_b: profile.supports_class_b,
        class_b_timeout: class_b.timeout,
        class_b_ping_slot_periodicity: class_b.ping_slot_periodicity,
        class_b_ping_slot_dr: class_b.ping_slot_dr,
        class_b_ping_slot_freq: class_b.ping_slot_freq,
        class_b_downlink_only: class_b.class_b_downlink_only,
        // The server of the cases has the default channels alone, and steers from the first uplink.
        channel_plan: Some(String::new()),
        adr: Some(wire::AdrSettings { min_history: 1, ..wire::AdrSettings::default() }),
        device_status_req_interval: profile.device_status_req_interval,
        ..DeviceProfile::default()
    }
}

fn import_of(
    case: &Case,
    device: &Device,
    application: &str,
    profile: &str,
) -> Result<DeviceImport, String> {
    let session = device.device_session.as_ref();
    let keys = case.provision.keys.iter().find(|keys| keys.dev_eui == device.dev_eui);
    let skips = session.is_some_and(|session| session.skip_f_cnt_check);
    Ok(DeviceImport {
        device: wire::GivenDevice {
            dev_eui: device.dev_eui.clone(),
            application_id: Some(application.to_owned()),
            device_profile_id: Some(profile.to_owned()),
            is_disabled: Some(device.is_disabled),
            skip_fcnt_check: Some(device.skip_fcnt_check || skips),
            join_eui: Some(device.join_eui.clone()),
            ..wire::GivenDevice::default()
        },
        device_keys: keys.map(|keys| DeviceKeys {
            dev_eui: keys.dev_eui.clone(),
            nwk_key: keys.nwk_key.clone(),
            app_key: keys.app_key.clone(),
            ..DeviceKeys::default()
        }),
        session: session.map(|session| session_of(device, session)).transpose()?,
        ..DeviceImport::default()
    })
}

fn session_of(device: &Device, session: &Session) -> Result<ImportedSession, String> {
    let app_s_key = match &session.app_s_key {
        Some(key) if key.kek_label.is_empty() => key.aes_key.clone(),
        Some(key) => return Err(format!("a key wrapped by {}", key.kek_label)),
        // If the session has no AppSKey, the test case expects the event to contain the payload in
        // encrypted form.
        None => String::new(),
    };
    let requested_at = device.last_device_status_request_age_s.map(|age| {
        let now = SystemClock::start().now().wall;
        WallTime::from_unix_micros(now.unix_micros() - age * 1_000_000)
    });
    let channels: Vec<_> =
        session.enabled_uplink_channel_indices.iter().map(ToString::to_string).collect();
    Ok(ImportedSession {
        dev_addr: session.dev_addr.clone(),
        mac_version: mac_version(&session.mac_version),
        app_s_key,
        nwk_s_enc_key: session.nwk_s_enc_key.clone(),
        s_nwk_s_int_key: session.s_nwk_s_int_key.clone(),
        f_nwk_s_int_key: session.f_nwk_s_int_key.clone(),
        f_cnt_up: device.f_cnt_up,
        n_f_cnt_down: session.n_f_cnt_down,
        a_f_cnt_down: session.a_f_cnt_down,
        rx1_delay: session.rx1_delay,
        rx2_frequency: session.rx2_frequency,
        channels: channels.join("+"),
        status_requested_at: requested_at,
        ..ImportedSession::default()
    })
}

fn item_of(item: &Item) -> Result<QueueItem, String> {
    let expires_at = item.expires_in_s.map(|seconds| {
        let now = SystemClock::start().now().wall;
        WallTime::from_unix_micros(now.unix_micros() + seconds * 1_000_000)
    });
    Ok(QueueItem {
        id: item.id.clone(),
        dev_eui: item.dev_eui.clone(),
        confirmed: item.confirmed,
        f_port: item.f_port,
        data: STANDARD.encode(unhex(&item.data)?),
        is_pending: item.is_pending,
        f_cnt_down: item.f_cnt_down.unwrap_or(0),
        is_encrypted: item.is_encrypted,
        expires_at,
        ..QueueItem::default()
    })
}
