//! Operations that show the cluster, and on the settings that it keeps.

use store::limits::MEMBERS_MAX;
use store::{Command, Retention, ShareStrategy};

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::network_lists::read_prefixes;
use crate::network_lists::texts;
use crate::wire::{self, ClusterSettings, Empty};

/// Show the cluster as this node sees it. Only global administrators can see this, because it
/// contains the nodes' addresses.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/cluster" {
    summary: "The cluster as this node sees it.",
})]
async fn get_cluster(cx: RequestContext) -> ApiResult<wire::ClusterInfo> {
    cx.membership()?.describe().await
}

/// Show which nodes can talk with each other.
#[endpoint(AdminRead, Local, GET "/api/v1/cluster/partitions" {
    summary: "Which nodes can talk with each other now, and which side has the quorum.",
})]
async fn get_partitions(cx: RequestContext) -> ApiResult<wire::PartitionInfo> {
    cx.backend.with_node(|node, _| node.partitions()).await
}

/// Show the cluster-wide settings that can be changed at runtime.
#[endpoint(AdminRead, Read, GET "/api/v1/cluster/settings" {
    summary: "The settings of the cluster that can change while it runs.",
})]
async fn get_cluster_settings(cx: RequestContext) -> ApiResult<ClusterSettings> {
    let rules = cx.backend.with_node(|node, _| node.autoclean_rules()).await?;
    let late_max = clock::Duration::from_secs(cx.state.late_max_s().into());
    let retention = cx.state.retention();
    let mut settings = ClusterSettings {
        autoclean: Some(user_text::duration_text(rules.after)),
        min_members: u32::try_from(rules.min_members).ok(),
        shared_strategy: Some(cx.state.share_strategy().name().to_owned()),
        late_max: Some(user_text::duration_text(late_max)),
        region: Some(cx.state.cluster_settings().region.unwrap_or_default()),
        dev_addr_prefixes: Some(texts(cx.state.cluster_prefixes())),
        foreign_gateways: Some(texts(cx.state.foreign_sources())),
        max_event_bytes: Some(retention.bytes),
        max_event_age: Some(user_text::duration_text(clock::Duration::from_secs(retention.age_s))),
        event_log: Some(cx.state.event_log_usage().into()),
        ..ClusterSettings::default()
    };
    for (limit, _, value) in settings.limits() {
        *value = Some(cx.state.mqtt_limit(limit));
    }
    Ok(settings)
}

/// Change settings of the cluster.
#[endpoint(Admin, Write, PUT "/api/v1/cluster/settings" {
    summary: "Change settings of the whole cluster at once; fields that are absent stay.",
    body: schema::<ClusterSettings>,
    example: r#"{"autoclean": "10m", "minMembers": 2}"#,
    parse: |params| Ok(Self(params.whole_without_unknown()?)),
})]
async fn set_cluster_settings(
    cx: RequestContext,
    settings: Box<ClusterSettings>,
) -> ApiResult<Empty> {
    let mut settings = *settings;
    let mut now = cx.state.cluster_settings();
    if let Some(text) = &settings.autoclean {
        let after = cluster::autoclean::read_autoclean(text);
        let after = after.map_err(|why| ApiError::invalid("autoclean", why))?;
        now.autoclean_ms = Some(u64::try_from(after.as_millis()).unwrap_or(u64::MAX));
    }
    if let Some(least) = settings.min_members {
        let max = u32::try_from(MEMBERS_MAX).unwrap_or(u32::MAX);
        if !(1..=max).contains(&least) {
            let why = format!("a number from 1 to {max} is needed");
            return Err(ApiError::invalid("minMembers", why));
        }
        now.min_members = Some(least);
    }
    if let Some(text) = &settings.shared_strategy {
        let name = text.trim().to_lowercase().replace('-', "_");
        let known = ShareStrategy::ALL.map(ShareStrategy::name).join(", ");
        let unknown = ApiError::invalid("sharedStrategy", format!("one of {known} is needed"));
        let found = ShareStrategy::ALL.into_iter().find(|one| one.name() == name);
        now.share_strategy = Some(found.ok_or(unknown)?);
    }
    if let Some(text) = &settings.late_max {
        let seconds = read_late_max(text).map_err(|why| ApiError::invalid("lateMax", why))?;
        // A client that writes back what it has read must not pin the default.
        if seconds != cx.state.late_max_s() {
            now.late_max_s = Some(seconds);
        }
    }
    if let Some(name) = settings.region.as_deref().map(str::trim) {
        let region = (!name.is_empty()).then(|| cx.region_named(name, "cluster")).transpose()?;
        now.region = region.map(|region| region.name.to_owned());
    }
    if let Some(texts) = &settings.dev_addr_prefixes {
        now.dev_addr_prefixes = read_prefixes(texts)?;
    }
    if let Some(texts) = &settings.foreign_gateways {
        now.foreign_sources = cx.read_foreign_sources(texts)?;
    }
    let retention = read_retention(&settings, cx.state.retention())?;
    if retention != cx.state.retention() {
        now.retention = Some(retention);
    }
    for (limit, field, value) in settings.limits() {
        let Some(value) = *value else { continue };
        if !limit.range().contains(&value) {
            let (least, most) = limit.range().into_inner();
            let why = format!("a number from {least} to {most} is needed");
            return Err(ApiError::invalid(field, why));
        }
        now.mqtt_limits.get_or_insert_default().insert(limit, value);
    }
    cx.commit([Command::SetClusterSettings(now)]).await
}

fn read_late_max(text: &str) -> Result<u32, String> {
    let seconds = if text.trim() == "0" { 0 } else { user_text::duration(text)?.as_secs() };
    let seconds = u32::try_from(seconds).ok().filter(|it| *it <= store::limits::LATE_MAX_S);
    seconds.ok_or_else(|| "at most 365d".to_owned())
}

/// Returns `current` with the bounds that `settings` names.
fn read_retention(settings: &ClusterSettings, current: Retention) -> ApiResult<Retention> {
    let bytes = settings.max_event_bytes.unwrap_or(current.bytes);
    if !Retention::BYTES.contains(&bytes) {
        return Err(ApiError::invalid("maxEventBytes", "a size from 64 MiB to 16 GiB is needed"));
    }
    let age = settings.max_event_age.as_deref().map(user_text::duration).transpose();
    let age = age.map_err(|why| ApiError::invalid("maxEventAge", why))?;
    let age_s = age.map_or(current.age_s, |age| age.as_secs());
    if !Retention::AGE_S.contains(&age_s) {
        return Err(ApiError::invalid("maxEventAge", "a time from 1h to 90d is needed"));
    }
    Ok(Retention { bytes, age_s })
}
