//! Copies the multicast groups of an application with their counters, members and gateways.

use std::collections::{BTreeMap, BTreeSet};

use api::ops;
use api::wire::ListQuery;
use client::CliError;
use serde_json::{Value, json};

use super::objects::Kind;
use super::{Migration, refusal, text};

const GROUP: Kind<ops::GetMulticastGroup> = Kind {
    word: "multicast group",
    field: "multicastGroup",
    id: "id",
    get: ops::GetMulticastGroup,
};

impl Migration<'_> {
    pub(super) fn copy_groups(&mut self, tenant: &str, application: &str) -> Result<(), CliError> {
        let list = "MulticastGroupService/List";
        let request = json!({"applicationId": application});
        if !self.source.implements(list, &request) {
            return Ok(());
        }
        let listed: Vec<_> = self.source.list(list, request, "id")?.into_values().collect();
        for read in self.source.get_each("MulticastGroupService/Get", &listed)? {
            let group = &read["multicastGroup"];
            let is_unchecked = self.options.dry_run
                && self.find_here(ops::GetApplication(application.into()))?.is_none();
            if is_unchecked {
                self.report.count(GROUP.word, "created");
                self.report.note("a dry run cannot check multicast groups of new applications");
            } else if !self.copy(&GROUP, &read)? {
                continue;
            }
            let request = json!({"multicastGroupId": group["id"]});
            let queue = self.source.get("MulticastGroupService/ListQueue", &request)?;
            if queue.is_some_and(|queue| queue["items"].get(0).is_some()) {
                // Here they would get new counters, and the members would act on them twice.
                let why = "its queued downlinks are not copied: let the other server send them";
                self.report.remark(GROUP.word, text(&group["name"]), why);
            }
            if !self.options.dry_run {
                self.copy_members(group, tenant, application)?;
            }
        }
        Ok(())
    }

    fn copy_members(
        &mut self,
        group: &Value,
        tenant: &str,
        application: &str,
    ) -> Result<(), CliError> {
        let here = self.here;
        let id = text(&group["id"]);
        let name = text(&group["name"]);
        let filter = ListQuery { multicast_group_id: id.into(), ..ListQuery::default() };

        let request = json!({"applicationId": application, "multicastGroupId": id});
        let theirs = self.source.list("DeviceService/List", request, "devEui")?;
        let ours = here.all(ops::ListDevices, filter.clone())?;
        let ours = ours.into_iter().map(|device| device.dev_eui).collect();
        let add = |device| {
            here.call(ops::AddMulticastDevices { group: id.into(), devices: vec![device] })
        };
        self.add_missing(name, &theirs, &ours, add)?;

        let request = json!({"tenantId": tenant, "multicastGroupId": id});
        let theirs = self.source.list("GatewayService/List", request, "gatewayId")?;
        let ours = here.all(ops::ListGateways, filter)?;
        let ours = ours.into_iter().map(|gateway| gateway.gateway_id).collect();
        let add = |gateway| here.call(ops::AddMulticastGateway { group: id.into(), gateway });
        self.add_missing(name, &theirs, &ours, add)
    }

    /// Adds the devices or the gateways that the group `name` lacks here, and removes none.
    fn add_missing<T>(
        &mut self,
        name: &str,
        theirs: &BTreeMap<String, Value>,
        ours: &BTreeSet<String>,
        add: impl Fn(String) -> Result<T, CliError>,
    ) -> Result<(), CliError> {
        for eui in theirs.keys() {
            if ours.contains(eui) {
                self.report.count("group member", "unchanged");
                continue;
            }
            match refusal(add(eui.clone()))? {
                Ok(_) => self.report.count("group member", "created"),
                Err(why) => self.report.refuse("group member", &format!("{eui} of {name}"), &why),
            }
        }
        for eui in ours.iter().filter(|eui| !theirs.contains_key(*eui)) {
            self.report.keep(
                "group member",
                &format!("{eui} of {name}"),
                "it is a member only here",
            );
        }
        Ok(())
    }
}
