//! Builds a device from name-value pairs, regardless of the import file's format.

use api::wire::{DeviceKeys, DeviceToImport, ImportedSession};

use super::names::Field;
use super::values::{address, digits_of, eui, flag, key, number, shown};

/// The values that an import file contains for one device.
#[derive(Clone, Default)]
pub(super) struct DeviceRecord {
    device: DeviceToImport,
    app_key: Option<String>,
    nwk_key: Option<String>,
    gen_app_key: Option<String>,
    version: Option<String>,
    session: ImportedSession,
    has_address: bool,
}

impl DeviceRecord {
    /// Parses one CSV cell or JSON value, and stores it in the given field of the device.
    ///
    /// * `name`: the column or field name as written in the file, for use in error messages.
    /// * Errors: a message that explains why the value is invalid and how to fix it.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is about the activation")]
    pub(super) fn set(&mut self, field: &Field, name: &str, text: &str) -> Result<(), String> {
        let device = &mut self.device.device;
        let plain = || Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let given = !text.trim().is_empty();
        match field {
            Field::DevEui => {
                let digits = digits_of(text);
                let eui = digits.map(|text| eui("DevEUI", text)).transpose()?;
                device.dev_eui = eui.unwrap_or_default();
            }
            Field::JoinEui => {
                let digits = digits_of(text);
                device.join_eui = digits.map(|text| eui("JoinEUI", text)).transpose()?;
            }
            Field::Name => device.name = plain(),
            Field::Id => device.default_name = plain(),
            Field::Description => device.description = plain(),
            Field::Application => device.application_id = plain(),
            Field::Profile => device.device_profile_id = plain(),
            Field::IsDisabled if given => device.is_disabled = Some(flag(name, text)?),
            Field::SkipFcntCheck if given => device.skip_fcnt_check = Some(flag(name, text)?),
            Field::Tag(tag) if given => {
                device.tags.insert(tag.clone(), text.trim().to_owned());
            }
            Field::Variable(variable) if given => {
                device.variables.insert(variable.clone(), text.trim().to_owned());
            }
            Field::AppKey => self.app_key = key_of("AppKey", text)?,
            Field::NwkKey => self.nwk_key = key_of("NwkKey", text)?,
            Field::GenAppKey => self.gen_app_key = key_of("GenAppKey", text)?,
            Field::MacVersion => self.version = plain(),
            Field::Region => self.device.region = plain(),
            _ if given => self.set_session(field, name, text)?,
            _ => {}
        }
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is about the registration")]
    fn set_session(&mut self, field: &Field, name: &str, text: &str) -> Result<(), String> {
        let session = &mut self.session;
        let key = |name| key_of(name, text).map(Option::unwrap_or_default);
        match field {
            Field::DevAddr => {
                if let Some(text) = digits_of(text) {
                    session.dev_addr = address(text)?;
                    self.has_address = true;
                }
            }
            Field::AppSKey => session.app_s_key = key("AppSKey")?,
            Field::NwkSKey => session.f_nwk_s_int_key = key("NwkSKey")?,
            Field::SNwkSIntKey => session.s_nwk_s_int_key = key("SNwkSIntKey")?,
            Field::NwkSEncKey => session.nwk_s_enc_key = key("NwkSEncKey")?,
            Field::FCntUp => session.f_cnt_up = number(name, text)?,
            // Some servers export the frame counter of the device's most recent uplink. An exported
            // counter of 0 is ambiguous: the device has sent either one uplink or none. Assume that
            // the device has sent nothing, and expect its next uplink to have frame counter 0. If
            // the server expected frame counter 1, it would reject a new device's first uplink,
            // which has counter 0.
            Field::LastFCntUp => {
                let last = number(name, text)?;
                session.f_cnt_up = if last == 0 { 0 } else { last.saturating_add(1) };
            }
            Field::FCntDown => session.n_f_cnt_down = number(name, text)?,
            Field::LastFCntDown => session.n_f_cnt_down = number(name, text)?.saturating_add(1),
            Field::AFCntDown => session.a_f_cnt_down = number(name, text)?,
            Field::LastAFCntDown => session.a_f_cnt_down = number(name, text)?.saturating_add(1),
            Field::Rx1Delay => session.rx1_delay = Some(up_to_15(name, text)?),
            Field::Rx1DrOffset => session.rx1_dr_offset = Some(up_to_15(name, text)?),
            Field::Rx2Dr => session.rx2_dr = Some(up_to_15(name, text)?),
            Field::Rx2Frequency => session.rx2_frequency = Some(number(name, text)?),
            Field::SessionVersion => text.trim().clone_into(&mut session.mac_version),
            Field::SessionChannels => text.trim().clone_into(&mut session.channels),
            Field::SessionDr => session.dr = up_to_15(name, text)?,
            Field::SessionTxPower => session.tx_power = up_to_15(name, text)?,
            Field::SessionNbTrans => session.nb_trans = up_to_15(name, text)?,
            Field::SessionAbp => session.abp = Some(flag(name, text)?),
            _ => {}
        }
        Ok(())
    }

    /// Validates the record and converts it into a device that can be imported.
    pub(super) fn finish(mut self) -> Result<DeviceToImport, String> {
        if self.device.device.dev_eui.is_empty() {
            return Err("no DevEUI is given".into());
        }
        if self.device.device.dev_eui.bytes().all(|digit| digit == b'0') {
            return Err("the DevEUI consists of zeros: take the one on the device's label".into());
        }
        self.device.device_keys = self.root_keys();
        // Some servers write an unused key as zeros, which would remove a stored one.
        if let Some(key) = self.gen_app_key.filter(|key| key.bytes().any(|digit| digit != b'0')) {
            let keys = self.device.device_keys.as_mut();
            keys.ok_or("a GenAppKey needs the device's AppKey beside it")?.gen_app_key = key;
        }
        let session = &self.session;
        let network = [&session.f_nwk_s_int_key, &session.nwk_s_enc_key, &session.s_nwk_s_int_key];
        let has_key = network.iter().any(|key| !key.is_empty());
        match (self.has_address, has_key) {
            (true, true) => self.device.session = Some(self.session),
            (false, false) if session.app_s_key.is_empty() => {}
            // Some exports list an OTAA device with its last DevAddr but no session keys. A DevAddr
            // is useless without session keys, so import the device without a session. The device
            // has root keys, so it can join again.
            (true, false) if self.device.device_keys.is_some() => {}
            (true, false) => return Err("a DevAddr without a NwkSKey is no activation".into()),
            (false, _) => return Err("session keys without a DevAddr are no activation".into()),
        }
        Ok(self.device)
    }

    /// Converts the imported root keys to the API's `DeviceKeys` type. The API follows LoRaWAN 1.1
    /// naming, so the AppKey of a LoRaWAN 1.0 device is stored in the field `nwkKey`.
    fn root_keys(&mut self) -> Option<DeviceKeys> {
        let version = self.version.as_deref().map(|version| {
            let digits: String = version.chars().filter(char::is_ascii_digit).collect();
            digits.starts_with("11")
        });
        // Only LoRaWAN 1.1 has different network session keys.
        let network = [&self.session.f_nwk_s_int_key, &self.session.s_nwk_s_int_key];
        let is_1_1 = network[0] != network[1] && network.iter().all(|key| !key.is_empty());
        let version = version.or(is_1_1.then_some(true));
        let (app, nwk) = (self.app_key.take(), self.nwk_key.take());
        let used = |key: &Option<String>| {
            key.as_ref().is_some_and(|key| key.bytes().any(|digit| digit != b'0'))
        };
        let (nwk_key, app_key) = match (app, nwk) {
            (None, None) => return None,
            // Some servers write an unused key as zeros.
            (app, nwk) if !used(&app) && !used(&nwk) => return None,
            (Some(only), None) | (None, Some(only)) => (only, String::new()),
            (Some(app), Some(nwk)) if version == Some(true) => (nwk, app),
            (app, nwk) if used(&app) != used(&nwk) => {
                let one = if used(&app) { app } else { nwk };
                (one.unwrap_or_default(), String::new())
            }
            (Some(app), Some(_)) if version == Some(false) => (app, String::new()),
            // Only the server knows which profile the device will have.
            (Some(app), Some(nwk)) => {
                self.device.keys_by_profile = true;
                (nwk, app)
            }
        };
        Some(DeviceKeys { nwk_key, app_key, ..DeviceKeys::default() })
    }
}

/// Parses a number from 0 to 15, as MAC commands have four bits for a delay, data rate or power.
fn up_to_15(name: &str, text: &str) -> Result<u8, String> {
    let value = u8::try_from(number(name, text)?).ok().filter(|value| *value <= 15);
    value.ok_or_else(|| format!("{name} `{}` is not within 0 to 15", shown(text)))
}

fn key_of(name: &str, text: &str) -> Result<Option<String>, String> {
    digits_of(text).map(|text| key(name, text)).transpose()
}
