//! Joins the table `devices`, which has the root keys, with `nodes`, which has the sessions.
//!
//! Source: `src/lorawan_mac.erl` in the gotthardp/lorawan-server repository. Both counters of a
//! session are the last that were used, and `fcntup` is missing until the first uplink.

use std::collections::{BTreeMap, BTreeSet};

use api::wire::{DeviceKeys, DeviceToImport, GivenDevice, ImportedSession};
use serde_json::Value;

use super::fields::{channels, digits, number, tags, text};
use super::profiles::Settings;
use super::{Backup, Remark, Tables};

/// The tag with a device's address there. By it, a later import finds who has a session already.
pub const DEV_ADDR_TAG: &str = "lorawan_server_devaddr";
/// An ABP device has no DevEUI there. This prefix marks an EUI-64 as locally administered.
const ABP_EUI_PREFIX: &str = "02000000";

/// One device of a backup.
#[derive(Clone, Debug)]
pub struct Device {
    /// The device, without application and profile.
    pub import: DeviceToImport,
    /// Its key in [`Backup::profiles`].
    pub profile: String,
    /// When it has last joined or sent there, as in RFC 3339; empty for never.
    pub last_seen_at: String,
}

struct Converter<'a> {
    settings: &'a BTreeMap<&'a str, Settings>,
    ignored: &'a [Value],
    skipped: u16,
    euis: BTreeSet<String>,
}

/// Adds the devices to `backup`.
pub(super) fn convert(
    tables: &Tables,
    settings: &BTreeMap<&str, Settings>,
    skipped: u16,
    backup: &mut Backup,
) {
    let ignored = tables.records("ignored_nodes");
    let mut converter = Converter { settings, ignored, skipped, euis: BTreeSet::new() };
    // The records of `devices` and of `nodes` that have each address.
    let mut by_address: BTreeMap<String, [Vec<&Value>; 2]> = BTreeMap::new();
    for (at, (table, field)) in [("devices", "node"), ("nodes", "devaddr")].into_iter().enumerate()
    {
        for record in tables.records(table) {
            let address = text(record, field).to_ascii_lowercase();
            by_address.entry(address).or_default()[at].push(record);
        }
    }
    for (address, [devices, sessions]) in &by_address {
        let is_linked = !address.is_empty() && !devices.is_empty();
        let session = sessions.first().copied().filter(|_| is_linked);
        let otaa = devices.iter().map(|device| (Some(*device), session));
        let abp = sessions.iter().filter(|_| !is_linked).map(|session| (None, Some(*session)));
        let is_shared = !address.is_empty() && devices.len().max(sessions.len()) > 1;
        for (device, session) in otaa.chain(abp) {
            let converted = if is_shared && session.is_some() {
                Err("another record has its address, so its session is not certain".to_owned())
            } else {
                converter.device_of(device, session, backup)
            };
            let name = device.map_or(address.as_str(), |device| text(device, "deveui"));
            match converted {
                Ok(device) => backup.devices.push(device),
                Err(why) => backup.refused.push(Remark::new("device", name, &why)),
            }
        }
    }
}

impl Converter<'_> {
    fn device_of(
        &mut self,
        device: Option<&Value>,
        session: Option<&Value>,
        backup: &mut Backup,
    ) -> Result<Device, String> {
        // That server handles a frame by the profile of the session.
        let record = session.or(device).unwrap_or(&Value::Null);
        let mut profile = text(record, "profile").to_owned();
        let settings = self.settings.get(profile.as_str());
        let settings = settings.ok_or("its profile is missing or was refused")?;
        let session = session.map(|one| session_of(one, settings, self.skipped)).transpose()?;
        let address = session.as_ref().map(|one| one.dev_addr.clone()).unwrap_or_default();
        let description = device.map(|one| text(one, "desc")).filter(|it| !it.is_empty());
        let mut given = GivenDevice {
            description: Some(description.unwrap_or(text(record, "desc")).to_owned()),
            skip_fcnt_check: Some(settings.allows_restart),
            is_disabled: Some(self.is_ignored(&address)),
            tags: tags(record, &["appargs", "location"]),
            ..GivenDevice::default()
        };
        if session.is_some() {
            given.tags.insert(DEV_ADDR_TAG.into(), address.clone());
        }
        let mut device_keys = None;
        if let Some(device) = device {
            given.dev_eui = digits(device, "deveui", 16)?;
            if !text(device, "appeui").is_empty() {
                given.join_eui = Some(digits(device, "appeui", 16)?);
            }
            let nwk_key = digits(device, "appkey", 32)?;
            device_keys = Some(DeviceKeys { nwk_key, ..DeviceKeys::default() });
        } else {
            given.dev_eui = format!("{ABP_EUI_PREFIX}{address}");
            let why = format!("it has no DevEUI there, and gets {ABP_EUI_PREFIX} and its address");
            backup.remarks.push(Remark::new("device", &address, &why));
            given.name = Some(address);
        }
        if !self.euis.insert(given.dev_eui.clone()) {
            return Err("another device has its DevEUI".into());
        }
        if device.is_none() && settings.converted.profile.supports_otaa {
            while self.settings.contains_key(profile.as_str()) {
                profile += " (ABP)";
            }
            let entry = backup.profiles.entry(profile.clone());
            entry.or_insert_with_key(|name| settings.without_otaa(name.clone()));
        }
        let region = Some(settings.region.name.to_owned());
        Ok(Device {
            import: DeviceToImport {
                device: given,
                device_keys,
                session,
                queue: Vec::new(),
                region,
                keys_by_profile: false,
            },
            profile,
            last_seen_at: text(record, "last_rx").max(text(record, "last_reset")).to_owned(),
        })
    }

    fn is_ignored(&self, address: &str) -> bool {
        let bits = |hex: &str| u32::from_str_radix(hex, 16).ok();
        let Some(address) = bits(address) else { return false };
        self.ignored.iter().any(|rule| {
            let mask = bits(text(rule, "mask")).unwrap_or(u32::MAX);
            bits(text(rule, "devaddr")) == Some(address & mask)
        })
    }
}

fn session_of(
    record: &Value,
    settings: &Settings,
    skipped: u16,
) -> Result<ImportedSession, String> {
    let last_down: u32 = number(record, "fcntdown")?.ok_or("`fcntdown` is missing")?;
    let next_down = last_down.checked_add(1 + u32::from(skipped));
    let next_up = match number::<u32>(record, "fcntup")? {
        // A 0 that was typed in is not that of a frame.
        Some(last) if last > 0 || !record["last_rx"].is_null() => last.checked_add(1),
        Some(_) | None => Some(0),
    };
    let (f_cnt_up, n_f_cnt_down) = next_up.zip(next_down).ok_or("its counters are used up")?;
    let windows = settings.initial.with(&record["rxwin_use"], settings.region)?;
    let adr = &record["adr_use"];
    // In the other regions, this server tells the device its extra channels anew.
    let enabled = channels(adr, "chans").filter(|_| settings.region.is_fixed_plan());
    // LinkADRReq has four bits for each.
    let index = |field: &str| number::<u8>(adr, field).ok().flatten().filter(|it| *it < 15);
    Ok(ImportedSession {
        dev_addr: digits(record, "devaddr", 8)?,
        nwk_s_enc_key: digits(record, "nwkskey", 32)?,
        app_s_key: digits(record, "appskey", 32)?,
        f_cnt_up,
        n_f_cnt_down,
        rx1_delay: Some(settings.converted.plan.rx1_delay),
        rx1_dr_offset: Some(windows.rx1_dr_offset),
        rx2_dr: Some(windows.rx2_dr),
        rx2_frequency: Some(windows.rx2_hz),
        channels: enabled.unwrap_or_default(),
        dr: index("datr").unwrap_or(0),
        tx_power: index("power").unwrap_or(0),
        ..ImportedSession::default()
    })
}
