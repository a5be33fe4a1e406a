//! Answers calls that list devices. There can be hundreds of thousands of devices, so sorting all
//! of them would be slow. Devices that come after the requested page are left unsorted. A search
//! reads only the index of names. Other filters need the records, which are read in the order of
//! their DevEUIs, because a lookup for each name would take several times as long.

use std::collections::BTreeSet;

use lorawan::DevEui;
use store::model::Device;
use store::{Id, State};
use user_text::Natural;

use super::registration::status_to_wire;
use crate::context::{LIST_MAX, RequestContext, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::search::{Search, has_tags};
use crate::wire::{self, List, ListQuery, Tags};

/// List the devices of an application or a profile, or all devices that the caller can see.
#[endpoint(PerObject, List, GET "/api/devices" {
    summary: "List devices.",
    query: &[
        "limit",
        "offset",
        "search",
        "applicationId",
        "deviceProfileId",
        "tenantId",
        "multicastGroupId",
        "orderBy",
        "orderByDesc",
        "tags[name]",
    ],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_devices(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::DeviceListItem>> {
    let state = &cx.state;
    let wanted = cx.wanted_devices(&query)?;
    let (total_count, items) = wanted.sorted(state, &query);
    let item = |one: &Device| wire::DeviceListItem {
        dev_eui: one.dev_eui.to_string(),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        last_seen_at: state.last_seen_at(one),
        name: one.name.clone(),
        description: one.description.clone(),
        device_profile_id: one.device_profile_id.to_string(),
        device_profile_name: profile_name(state, one).to_owned(),
        device_status: one.status.map(status_to_wire),
        tags: one.tags.clone(),
        application_id: one.application_id.to_string(),
    };
    let items = items.into_iter().filter_map(|dev_eui| state.device(dev_eui));
    let result = items.map(item).collect();
    Ok(List { total_count, result })
}

impl RequestContext {
    pub(super) fn wanted_devices<'q>(&self, query: &'q ListQuery) -> ApiResult<DeviceFilter<'q>> {
        let state = &self.state;
        let application = match query.application_id.as_str() {
            "" => None,
            text => Some(self.application(text)?),
        };
        let tenant = match query.tenant_id.as_str() {
            "" => application.map(|one| one.tenant_id),
            text => Some(self.tenant(text)?.id),
        };
        let profile = match query.device_profile_id.as_str() {
            "" => None,
            text => Some(self.profile(text, tenant)?.id),
        };
        let is_all = self.caller.is_admin && tenant.is_none() && application.is_none();
        let applications = (!is_all).then(|| {
            let tenants = state.tenants().filter(|one| tenant.is_none_or(|of| of == one.id));
            let all = tenants.flat_map(|one| self.applications_of(one.id)).map(|one| one.id);
            all.filter(|id| application.is_none_or(|of| of.id == *id)).collect()
        });
        let group = self.wanted_group(query)?;
        let search = Search::new(&query.search);
        Ok(DeviceFilter {
            applications,
            profile,
            members: group.map(|group| state.multicast_members(group.id).collect()),
            tags: &query.tags,
            search,
            addressed: BTreeSet::new(),
            condition: None,
        })
    }
}

/// The criteria that a device must meet to be included in the response.
pub(super) struct DeviceFilter<'q> {
    /// Only devices in these applications are listed. `None` means all applications.
    applications: Option<BTreeSet<Id>>,
    profile: Option<Id>,
    /// Only these members of a multicast group are listed.
    members: Option<BTreeSet<DevEui>>,
    tags: &'q Tags,
    search: Search,
    /// The devices that the search finds by their DevAddr.
    addressed: BTreeSet<DevEui>,
    /// A further test that each device must pass.
    pub(super) condition: Option<&'q dyn Fn(&Device) -> bool>,
}

/// The name, the DevEUI and the application of a device.
type NamedDevice<'a> = (&'a str, DevEui, Id);

impl DeviceFilter<'_> {
    /// Lets the search also find the devices whose DevAddr is `text`.
    pub(super) fn find_dev_addr(&mut self, state: &State, text: &str) {
        if let Ok(dev_addr) = text.trim().parse() {
            self.addressed.extend(state.sessions_by_addr(dev_addr).map(|(one, ..)| one.dev_eui));
        }
    }

    /// Returns the number of matching devices, and the requested page in the requested order.
    pub(super) fn sorted(&self, state: &State, query: &ListQuery) -> (u32, Vec<DevEui>) {
        match query.order_by.as_str() {
            "DEV_EUI" => {
                let all = state.devices().filter(|one| self.covers(one));
                self.page(state, query, all.map(|one| one.dev_eui))
            }
            "LAST_SEEN_AT" => self.ranked(state, query, |one| state.last_seen_at(one)),
            "DEVICE_PROFILE_NAME" => {
                self.ranked(state, query, |one| Natural(profile_name(state, one)))
            }
            _ if self.needs_records() => self.ranked(state, query, |one| Natural(&one.name)),
            _ => {
                let all = state.device_names().filter(|one| self.covers_name(*one));
                self.page(state, query, all.map(|(_, dev_eui, _)| dev_eui))
            }
        }
    }

    /// Returns the number of devices that match the query. This method uses the device counts that
    /// the state maintains, and does not scan the devices. Returns `None` if the query filters by
    /// anything but applications, because such a query requires a scan.
    fn count(&self, state: &State) -> Option<u32> {
        if !self.search.is_empty() || self.members.is_some() || self.needs_records() {
            return None;
        }
        let count = match &self.applications {
            None => u64::try_from(state.device_count()).ok()?,
            Some(ids) => ids.iter().map(|id| state.application_device_count(*id)).sum(),
        };
        u32::try_from(count).ok()
    }

    fn covers(&self, one: &Device) -> bool {
        self.profile.is_none_or(|id| id == one.device_profile_id)
            && self.condition.is_none_or(|fits| fits(one))
            && has_tags(&one.tags, self.tags)
            && self.covers_name(named(one))
    }

    /// Checks the criteria that the index of names can answer.
    fn covers_name(&self, (name, dev_eui, application): NamedDevice<'_>) -> bool {
        self.applications.as_ref().is_none_or(|ids| ids.contains(&application))
            && self.members.as_ref().is_none_or(|all| all.contains(&dev_eui))
            && (self.search.finds(name, dev_eui.to_be_bytes()) || self.addressed.contains(&dev_eui))
    }

    /// Returns true if the query filters by something that only the full `Device` record has.
    fn needs_records(&self) -> bool {
        self.profile.is_some() || !self.tags.is_empty() || self.condition.is_some()
    }

    /// Returns the requested page of `all`, which are the matching devices in rising order.
    fn page(
        &self,
        state: &State,
        query: &ListQuery,
        all: impl DoubleEndedIterator<Item = DevEui>,
    ) -> (u32, Vec<DevEui>) {
        if query.order_by_desc {
            return self.pick(state, query, all.rev());
        }
        self.pick(state, query, all)
    }

    fn pick(
        &self,
        state: &State,
        query: &ListQuery,
        all: impl Iterator<Item = DevEui>,
    ) -> (u32, Vec<DevEui>) {
        let Some(count) = self.count(state) else { return page(query.limit, query.offset, all) };
        let (offset, limit) = bounds(query);
        (count, all.skip(offset).take(limit).collect())
    }

    /// Sorts the matching devices by `key`, and returns the requested page. Devices with equal sort
    /// keys are ordered by DevEUI.
    pub(super) fn ranked<'a, K: Ord>(
        &self,
        state: &'a State,
        query: &ListQuery,
        key: impl Fn(&'a Device) -> K,
    ) -> (u32, Vec<DevEui>) {
        let all = state.devices().filter(|one| self.covers(one));
        let mut all: Vec<(K, DevEui)> = all.map(|one| (key(one), one.dev_eui)).collect();
        let order = |a: &(K, DevEui), b: &(K, DevEui)| {
            if query.order_by_desc { b.cmp(a) } else { a.cmp(b) }
        };
        let count = u32::try_from(all.len()).unwrap_or(u32::MAX);
        let (offset, limit) = bounds(query);
        let end = offset.saturating_add(limit);
        if end < all.len() {
            all.select_nth_unstable_by(end, order);
            all.truncate(end);
        }
        all.sort_unstable_by(order);
        (count, all.into_iter().skip(offset).map(|(_, dev_eui)| dev_eui).collect())
    }
}

fn profile_name<'a>(state: &'a State, one: &Device) -> &'a str {
    state.device_profile(one.device_profile_id).map_or("", |profile| &profile.name)
}

fn named(one: &Device) -> NamedDevice<'_> {
    (&one.name, one.dev_eui, one.application_id)
}

/// Returns the number of devices to skip, and the maximum number of devices on the page.
fn bounds(query: &ListQuery) -> (usize, usize) {
    let size = |number| usize::try_from(number).unwrap_or(usize::MAX);
    (size(query.offset), size(query.limit.min(LIST_MAX)))
}
