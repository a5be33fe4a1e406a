//! Operations on the root keys of devices.

use clock::WallTime;
use lorawan::{DevEui, Key, ParseIdError};
use mac::{MacVersion, Sealed};
use secrets::aad_root;
use store::model::Device;
use store::{Command, RootKeys, Update};

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, wrapped};
use crate::wire::{self, Empty};

/// Set the root keys of a device that does not have any yet.
#[endpoint(PerObject, Write, POST "/api/devices/{devEui}/keys" {
    summary: "Set root keys.",
    body: wrapped::<wire::DeviceKeys>,
    example: r#"{"deviceKeys": {"nwkKey": "00112233445566778899aabbccddeeff"}}"#,
    parse: |params| Ok(Self(device_keys(params)?)),
})]
async fn create_device_keys(cx: RequestContext, keys: wire::DeviceKeys) -> ApiResult<Empty> {
    let (dev_eui, keys) = cx.root_keys_of_wire(&keys)?;
    cx.commit([keys.into_command(dev_eui, Some(false))]).await
}

/// Show the root keys of a device.
#[endpoint(PerObject, Read, GET "/api/devices/{devEui}/keys" {
    summary: "The root keys.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn get_device_keys(cx: RequestContext, id: String) -> ApiResult<wire::DeviceKeysDetails> {
    let device = cx.device_to_change(&id)?;
    let dev_eui = device.dev_eui;
    let keys = device
        .keys
        .as_ref()
        .ok_or_else(|| ApiError::NotFound(format!("device {dev_eui} has no root keys")))?;
    cx.trail.reveals("read_device_keys", store::audit::Subject::Device(dev_eui));
    let open = |sealed: &Sealed| {
        let opened = cx.vault.open(&aad_root(dev_eui), sealed);
        opened.map_or_else(String::new, |bytes| hex::encode(&bytes))
    };
    Ok(wire::DeviceKeysDetails {
        device_keys: wire::DeviceKeys {
            dev_eui: dev_eui.to_string(),
            nwk_key: open(&keys.nwk_key),
            app_key: keys.app_key.as_deref().map_or_else(String::new, open),
            gen_app_key: keys.gen_app_key.as_deref().map_or_else(String::new, open),
        },
        created_at: Some(device.created_at),
        updated_at: device.keys_updated_at(),
    })
}

/// Change the root keys of a device.
#[endpoint(PerObject, Write, PUT "/api/devices/{devEui}/keys" {
    summary: "Change root keys.",
    body: wrapped::<wire::DeviceKeys>,
    query: &["ifUpdatedAt"],
    parse: |params| Ok(Self(device_keys(params)?, params.if_updated_at()?)),
})]
async fn update_device_keys(
    cx: RequestContext,
    keys: wire::DeviceKeys,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let (dev_eui, keys) = cx.root_keys_of_wire(&keys)?;
    cx.commit([cx.update_command(Update::DeviceKeys(dev_eui, keys), version)?]).await
}

/// Remove the root keys of a device.
#[endpoint(PerObject, Write, DELETE "/api/devices/{devEui}/keys" {
    summary: "Remove root keys.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn delete_device_keys(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteDeviceKeys(cx.device_to_change(&id)?.dev_eui)]).await
}

/// Clear the record of DevNonces that a device has used.
#[endpoint(PerObject, Write, DELETE "/api/devices/{devEui}/dev-nonces" {
    summary: "Forget the DevNonces used.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn flush_dev_nonces(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::FlushDevNonces(cx.device_to_change(&id)?.dev_eui)]).await
}

impl RequestContext {
    fn root_keys_of_wire(&self, keys: &wire::DeviceKeys) -> ApiResult<(DevEui, RootKeys)> {
        let device = self.device_to_change(&keys.dev_eui)?;
        let (dev_eui, version) = (device.dev_eui, self.version_of(device));
        Ok((dev_eui, self.seal_root_keys(dev_eui, version, keys)?))
    }

    /// Returns the LoRaWAN version that a device's profile specifies. Falls back to LoRaWAN 1.0.0
    /// if the device's profile no longer exists.
    fn version_of(&self, device: &Device) -> MacVersion {
        let profile = self.state.device_profile(device.device_profile_id);
        profile.map_or(MacVersion::V1_0_0, |profile| profile.mac.mac_version)
    }

    /// Encrypts a device's root keys.
    pub(crate) fn seal_root_keys(
        &self,
        dev_eui: DevEui,
        version: MacVersion,
        keys: &wire::DeviceKeys,
    ) -> ApiResult<RootKeys> {
        let nwk = match (keys.nwk_key.as_str(), keys.app_key.as_str()) {
            ("", "") => {
                let why = "32 hexadecimal digits are needed (the AppKey up to LoRaWAN 1.0.4)";
                return Err(ApiError::invalid("nwkKey", why));
            }
            ("", _) if !version.is_1_1() => {
                let why = "up to LoRaWAN 1.0.4 the AppKey goes here, not into appKey";
                return Err(ApiError::invalid("nwkKey", why));
            }
            (text, _) => parse_key("nwkKey", text)?,
        };
        let app = match keys.app_key.as_str() {
            "" => None,
            text => Some(parse_key("appKey", text)?),
        };
        // Clients of ChirpStack's API send zeros for an unused key.
        let app = app.filter(|key| version.is_1_1() || key.expose() != &[0; 16]);
        let nwk_key = self.seal_root(dev_eui, &nwk);
        let app_key = app.map(|key| self.seal_root(dev_eui, &key));
        let gen_app_key = self.gen_app_key(dev_eui, &keys.gen_app_key)?;
        Ok(RootKeys { nwk_key, app_key, gen_app_key })
    }

    /// Clients that do not know the GenAppKey leave it out, which must not delete it.
    fn gen_app_key(&self, dev_eui: DevEui, text: &str) -> ApiResult<Option<Sealed>> {
        if text.is_empty() {
            let stored = self.state.device(dev_eui).and_then(|one| one.keys.as_ref());
            return Ok(stored.and_then(|keys| keys.gen_app_key.as_deref().cloned()));
        }
        let key = parse_key("genAppKey", text)?;
        if key.expose() == &[0; 16] {
            return Ok(None);
        }

        Ok(Some(self.seal_root(dev_eui, &key)))
    }

    fn seal_root(&self, dev_eui: DevEui, key: &Key) -> Sealed {
        let nonce = self.random_bytes();
        self.vault.seal(&aad_root(dev_eui), nonce, key.expose())
    }
}

pub(crate) fn parse_key(field: &str, text: &str) -> ApiResult<Key> {
    text.parse().map_err(|error: ParseIdError| ApiError::invalid(field, error.to_string()))
}

fn device_keys(params: &Params) -> ApiResult<wire::DeviceKeys> {
    params.with_path("deviceKeys", "devEui", |one: &mut wire::DeviceKeys, id| one.dev_eui = id)
}
