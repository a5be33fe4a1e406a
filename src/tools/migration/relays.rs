//! Copies the end devices of relays, and the names of the relay gateways of a mesh.

use api::ops;
use api::wire::RelayGateway;
use client::CliError;
use serde_json::json;

use super::objects::CHANGED_HERE;
use super::{Migration, refusal};

impl Migration<'_> {
    /// Adds the devices that the relays of an application lack here, and removes none.
    pub(super) fn copy_relay_devices(&mut self, application: &str) -> Result<(), CliError> {
        const WORD: &str = "relay device";
        let (method, own) = ("RelayService/List", json!({"applicationId": application}));
        if !self.source.implements(method, &own) {
            return Ok(());
        }
        for relay in self.source.list(method, own, "devEui")?.into_keys() {
            let request = json!({"relayDevEui": relay});
            let query = api::wire::ListQuery { limit: 100, ..Default::default() };
            let ours =
                self.json_here(ops::ListRelayDevices(relay.clone(), query))?["result"].take();
            for device in
                self.source.list("RelayService/ListDevices", request, "devEui")?.into_keys()
            {
                if ours.as_array().into_iter().flatten().any(|one| one["devEui"] == *device) {
                    self.report.count(WORD, "unchanged");
                } else if self.options.dry_run {
                    self.report.count(WORD, "created");
                } else {
                    match refusal(
                        self.here.call(ops::AddRelayDevice(relay.clone(), device.clone())),
                    )? {
                        Ok(_) => self.report.count(WORD, "created"),
                        Err(why) => self.report.refuse(WORD, &format!("{device} of {relay}"), &why),
                    }
                }
            }
        }
        Ok(())
    }

    /// Their heartbeats would list them here, too, but without their names.
    pub(super) fn copy_relay_gateways(&mut self, tenant: &str) -> Result<(), CliError> {
        const WORD: &str = "relay gateway";
        let (method, own) = ("GatewayService/ListRelayGateways", json!({"tenantId": tenant}));
        if !self.source.implements(method, &own) {
            return Ok(());
        }
        let listed: Vec<_> = self.source.list(method, own, "relayId")?.into_values().collect();
        for read in self.source.get_each("GatewayService/GetRelayGateway", &listed)? {
            let theirs = serde_json::from_value::<RelayGateway>(read["relayGateway"].clone());
            let Ok(theirs) = theirs else { continue };
            let get = ops::GetRelayGateway(tenant.into(), theirs.relay_id.clone());
            let ours = self.json_here(get)?["relayGateway"].take();
            let is_named_here = ours["name"] != ours["relayId"];
            let (name, action) =
                (theirs.name.clone(), if ours.is_null() { "CREATED" } else { "UPDATED" });
            if ours == json!(theirs) {
                self.report.count(WORD, "UNCHANGED");
            } else if is_named_here && !self.options.overwrite {
                self.report.keep(WORD, &name, CHANGED_HERE);
            } else if self.options.dry_run {
                self.report.count(WORD, action);
            } else {
                match refusal(self.here.call(ops::UpdateRelayGateway(theirs)))? {
                    Ok(_) => self.report.count(WORD, action),
                    Err(why) => self.report.refuse(WORD, &name, &why),
                }
            }
        }
        Ok(())
    }
}
