//! Operations on multicast groups.
//!
//! Source: `api/proto/api/multicast_group.proto` of chirpstack/chirpstack.

use clock::WallTime;
use lorawan::{Key, ParseIdError};
use mac::multicast::{MulticastChannel, MulticastKeys};
use secrets::aad_multicast;
use store::multicast::{MulticastCommand, MulticastGroup};
use store::{Command, Id, Put, Update};

use crate::ApiError;
use crate::context::{
    RequestContext, checked_name, contains, counted, created, page_by_name, small,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::ops::devices::keys::parse_key;
use crate::rx_windows::check_channel;
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Create a multicast group.
#[endpoint(PerObject, Write, POST "/api/multicast-groups" {
    summary: "Make a multicast group.",
    body: wrapped::<wire::MulticastGroup>,
    example: r#"{"multicastGroup": {"name": "lamps", "applicationId": "office", "dr": 3,
                "mcAddr": "01ffff01", "mcNwkSKey": "00112233445566778899aabbccddeeff",
                "mcAppSKey": "ffeeddccbbaa99887766554433221100"}}"#,
    parse: |params| Ok(Self(params.needed("multicastGroup")?)),
})]
async fn create_multicast_group(
    cx: RequestContext,
    given: wire::MulticastGroup,
) -> ApiResult<Created> {
    let application = cx.application_to_change(&given.application_id)?.id;
    let id = cx.new_id();
    let group = cx.group_of_wire(id, application, &given)?;
    cx.commit([put_group(group, false)]).await?;
    Ok(created(id))
}

/// List the multicast groups that the caller can see. `member` can name a member.
#[endpoint(PerObject, List, GET "/api/multicast-groups" {
    summary: "List multicast groups.",
    query: &["limit", "offset", "search", "tenantId", "applicationId", "devEui"],
    parse: |params| Ok(Self(params.list()?, params.text("devEui"))),
})]
async fn list_multicast_groups(
    cx: RequestContext,
    query: ListQuery,
    member: String,
) -> ApiResult<List<wire::MulticastGroupListItem>> {
    let state = &cx.state;
    let applications = cx.wanted_applications(&query)?;
    let member = match member.as_str() {
        "" => None,
        text => Some(cx.device(text)?.0.dev_eui),
    };
    let is_wanted = |one: &&MulticastGroup| {
        applications.contains_key(&one.application_id)
            && contains(&query.search, &[&one.name])
            && member.is_none_or(|dev_eui| state.is_multicast_member(one.id, dev_eui))
    };
    let all = state.multicast_groups().filter(is_wanted);
    let (total_count, items) = page_by_name(&query, all, |one| &one.name);
    let item = |one: &MulticastGroup| wire::MulticastGroupListItem {
        id: one.id.to_string(),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        name: one.name.clone(),
        region: one.channel.region.clone(),
        group_type: GROUP_TYPE.name(one.channel.ping_slot_periodicity.is_some()),
        application_id: one.application_id.to_string(),
        application_name: applications[&one.application_id].name.clone(),
        mc_addr: one.mc_addr.to_string(),
        device_count: counted(state.multicast_members(one.id).count()),
        queued: one.queue.len,
    };
    Ok(List { total_count, result: items.into_iter().map(item).collect() })
}

/// Show one multicast group, by id or name.
#[endpoint(PerObject, Read, GET "/api/multicast-groups/{id}" {
    summary: "One multicast group.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_multicast_group(
    cx: RequestContext,
    id: String,
) -> ApiResult<wire::MulticastGroupDetails> {
    let one = cx.multicast_group(&id)?;
    let keys = cx.keys_of_group(one).filter(|_| cx.rights_in(one.application_id).devices);
    if keys.is_some() {
        cx.trail.reveals("read_multicast_keys", store::audit::Subject::MulticastGroup(one.id));
    }
    let keys = keys.map(|it| [it.nwk_s_key, it.app_s_key].map(|key| hex::encode(key.expose())));
    let [mc_nwk_s_key, mc_app_s_key] = keys.unwrap_or_default();
    let periodicity = one.channel.ping_slot_periodicity;
    Ok(wire::MulticastGroupDetails {
        multicast_group: wire::MulticastGroup {
            id: one.id.to_string(),
            name: one.name.clone(),
            application_id: one.application_id.to_string(),
            region: one.channel.region.clone(),
            mc_addr: one.mc_addr.to_string(),
            mc_nwk_s_key,
            mc_app_s_key,
            f_cnt: one.f_cnt,
            group_type: GROUP_TYPE.name(periodicity.is_some()),
            dr: one.channel.dr.into(),
            frequency: one.channel.frequency_hz,
            class_b_ping_slot_periodicity: periodicity.unwrap_or(0).into(),
            class_c_scheduling_type: SCHEDULING_TYPE.name(one.gps_time_scheduling),
        },
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
    })
}

/// Change a multicast group. `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/multicast-groups/{id}" {
    summary: "Change a multicast group.",
    body: wrapped::<wire::MulticastGroup>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |group: &mut wire::MulticastGroup, id| group.id = id;
        Ok(Self(params.with_path("multicastGroup", "id", set)?, params.if_updated_at()?))
    },
})]
async fn update_multicast_group(
    cx: RequestContext,
    group: wire::MulticastGroup,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.group_to_change(&group.id)?;
    cx.check_same_application(&group.application_id, old.application_id)?;
    let value = cx.group_of_wire(old.id, old.application_id, &group)?;
    let update = Update::MulticastGroup(Box::new(Put { must_exist: Some(true), value }));
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a multicast group with its queue.
#[endpoint(PerObject, Write, DELETE "/api/multicast-groups/{id}" {
    summary: "Delete a group with its queue.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_multicast_group(cx: RequestContext, id: String) -> ApiResult<Empty> {
    commit(&cx, MulticastCommand::Delete(cx.group_to_change(&id)?.id)).await
}

impl RequestContext {
    fn keys_of_group(&self, group: &MulticastGroup) -> Option<MulticastKeys> {
        MulticastKeys::from_bytes(&self.vault.open(&aad_multicast(group.id.0), &group.keys)?)
    }

    /// Returns a new group, or the stored one after a change.
    pub(crate) fn group_of_wire(
        &self,
        id: Id,
        application_id: Id,
        one: &wire::MulticastGroup,
    ) -> ApiResult<MulticastGroup> {
        let name = checked_name("name", &one.name)?;
        let old = self.state.multicast_group(id);
        let old_keys = old.and_then(|old| self.keys_of_group(old));
        let key = |field, text: &str, of: fn(&MulticastKeys) -> &Key| match &old_keys {
            Some(keys) if text.is_empty() => Ok(of(keys).clone()),
            Some(_) | None => parse_key(field, text),
        };
        let keys = MulticastKeys {
            nwk_s_key: key("mcNwkSKey", &one.mc_nwk_s_key, |keys| &keys.nwk_s_key)?,
            app_s_key: key("mcAppSKey", &one.mc_app_s_key, |keys| &keys.app_s_key)?,
        };
        let invalid = |error: ParseIdError| ApiError::invalid("mcAddr", error.to_string());
        let mc_addr = one.mc_addr.parse().map_err(invalid)?;
        // Unchanged keys keep their ciphertext, so that an import can compare groups.
        let sealed = match old.filter(|_| old_keys.as_ref() == Some(&keys)) {
            Some(old) => old.keys.clone(),
            None => {
                let (nonce, secret) =
                    (self.random_bytes(), zeroize::Zeroizing::new(keys.to_bytes()));
                self.vault.seal(&aad_multicast(id.0), nonce, &secret)
            }
        };
        let scheduling = &one.class_c_scheduling_type;
        Ok(MulticastGroup {
            id,
            application_id,
            name,
            mc_addr,
            keys: sealed,
            fingerprint: keys.fingerprint(mc_addr),
            f_cnt: one.f_cnt,
            channel: self.channel_of_wire(one, old)?,
            gps_time_scheduling: SCHEDULING_TYPE.parse("classCSchedulingType", scheduling)?,
            deployment: None,
            gateways: old.map(|old| old.gateways.clone()).unwrap_or_default(),
            queue: old.map(|old| old.queue.clone()).unwrap_or_default(),
            created_at: old.map_or(WallTime::UNIX_EPOCH, |old| old.created_at),
            updated_at: old.map_or(WallTime::UNIX_EPOCH, |old| old.updated_at),
        })
    }

    fn channel_of_wire(
        &self,
        one: &wire::MulticastGroup,
        old: Option<&MulticastGroup>,
    ) -> ApiResult<MulticastChannel> {
        let kept = old.filter(|_| one.region.is_empty()).map(|old| &old.channel.region);
        let region = self.region_named(kept.unwrap_or(&one.region), "group")?;
        let periodicity = small("classBPingSlotPeriodicity", one.class_b_ping_slot_periodicity, 7)?;
        let is_class_b = GROUP_TYPE.parse("groupType", &one.group_type)?;
        Ok(MulticastChannel {
            region: region.name.to_owned(),
            dr: check_channel(region, ("dr", one.dr), ("frequency", one.frequency))?,
            frequency_hz: one.frequency,
            ping_slot_periodicity: is_class_b.then_some(periodicity),
        })
    }
}

pub(crate) fn put_group(value: MulticastGroup, exists: bool) -> Command {
    let put = Box::new(Put { must_exist: Some(exists), value });
    Command::Multicast(Box::new(MulticastCommand::Put(put)))
}

pub(super) async fn commit(cx: &RequestContext, command: MulticastCommand) -> ApiResult<Empty> {
    cx.commit([Command::Multicast(Box::new(command))]).await
}

/// An enum of two values that is stored as a flag. The first is the default, and stands for false.
pub(crate) struct FlagNames([&'static str; 2]);

pub(crate) const GROUP_TYPE: FlagNames = FlagNames(["CLASS_C", "CLASS_B"]);
pub(crate) const SCHEDULING_TYPE: FlagNames = FlagNames(["DELAY", "GPS_TIME"]);

impl FlagNames {
    pub(crate) fn name(&self, flag: bool) -> String {
        self.0[usize::from(flag)].to_owned()
    }

    pub(crate) fn parse(&self, field: &str, text: &str) -> ApiResult<bool> {
        if text.is_empty() || self.0.contains(&text) {
            return Ok(text == self.0[1]);
        }
        Err(ApiError::invalid(field, self.0.join(" or ")))
    }
}
