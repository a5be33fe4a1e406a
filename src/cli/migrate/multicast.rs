//! Copies the multicast groups of an application with their counters, members and gateways.

use std::collections::BTreeSet;

use client::{CliError, part};
use serde_json::{Value, json};

use super::objects::Kind;
use super::{Migration, refusal, text};
use crate::lists::all_rows;

const GROUP: Kind = Kind("multicast group", "multicastGroup", "/api/multicast-groups", "id");

/// The method that lists them there, their word in paths here, and the field of their EUI.
const MEMBERS: [[&str; 3]; 2] =
    [["DeviceService/List", "devices", "devEui"], ["GatewayService/List", "gateways", "gatewayId"]];

impl Migration<'_> {
    pub(super) fn copy_groups(&mut self, tenant: &str, application: &str) -> Result<(), CliError> {
        let (list, request) = ("MulticastGroupService/List", json!({"applicationId": application}));
        if !self.source.implements(list, &request) {
            return Ok(());
        }
        let listed: Vec<_> = self.source.list(list, request, "id")?.into_values().collect();
        for read in self.source.get_each("MulticastGroupService/Get", &listed)? {
            let group = &read["multicastGroup"];
            let is_unchecked = self.args.dry_run
                && self.find_here(&format!("/api/applications/{}", part(application)))?.is_none();
            if is_unchecked {
                self.report.count(GROUP.0, "created");
                self.report.note("a dry run cannot check multicast groups of new applications");
            } else if !self.copy(&GROUP, &read)? {
                continue;
            }
            let request = json!({"multicastGroupId": group["id"]});
            let queue = self.source.get("MulticastGroupService/ListQueue", &request)?;
            if queue.is_some_and(|queue| queue["items"].get(0).is_some()) {
                // Here they would get new counters, and the members would act on them twice.
                let why = "its queued downlinks are not copied: let the other server send them";
                self.report.remark(GROUP.0, text(&group["name"]), why);
            }
            if !self.args.dry_run {
                let scopes = [json!({"applicationId": application}), json!({"tenantId": tenant})];
                for (members, scope) in MEMBERS.into_iter().zip(scopes) {
                    self.copy_members(group, members, scope)?;
                }
            }
        }
        Ok(())
    }

    /// Adds the devices or the gateways that the group lacks here, and removes none.
    fn copy_members(
        &mut self,
        group: &Value,
        [method, word, field]: [&'static str; 3],
        mut request: Value,
    ) -> Result<(), CliError> {
        let (id, name) = (text(&group["id"]), text(&group["name"]));
        request["multicastGroupId"] = id.into();
        let theirs = self.source.list(method, request, field)?;
        let filter = [("multicastGroupId", Some(id.to_owned()))];
        let ours = all_rows(self.here, &format!("/api/{word}"), &filter)?;
        let ours: BTreeSet<_> = ours.iter().map(|row| text(&row[field])).collect();
        let path = format!("{}/{}/{word}", GROUP.2, part(id));
        for eui in theirs.keys() {
            if ours.contains(eui.as_str()) {
                self.report.count("group member", "unchanged");
                continue;
            }
            match refusal(self.here.post(&path, &json!({field: eui})))? {
                Ok(_) => self.report.count("group member", "created"),
                Err(why) => self.report.refuse("group member", &format!("{eui} of {name}"), &why),
            }
        }
        for eui in ours.iter().filter(|eui| !theirs.contains_key(**eui)) {
            self.report.keep(
                "group member",
                &format!("{eui} of {name}"),
                "it is a member only here",
            );
        }
        Ok(())
    }
}
