//! The quotas of tenants, and the operation that shows what a tenant has used.

use clock::Duration;
use eventual_store::Counts;
use history::{Owner, Resolution, field};
use store::Id;
use store::access::Quotas;

use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::history_queries::Gaps;
use crate::rate_limits::Limit;
use crate::{ApiError, Operation, wire};

const HOUR_S: u64 = 3_600;
/// Reaches into the same month of the year before.
const USAGE_RANGE: Duration = Duration::from_hours(365 * 24);

/// Show what a tenant has used, by its id or name.
#[endpoint(PerObject, AlwaysLocal, GET "/api/v1/tenants/{id}/usage" {
    summary: "Uplinks, downlinks and air time by month, and the quotas.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_usage(cx: RequestContext, tenant: String) -> ApiResult<wire::Usage> {
    let (tenant, now) = (cx.tenant(&tenant)?.id, cx.now.wall);
    let start = clock::WallTime::UNIX_EPOCH
        .saturating_add(now.since(clock::WallTime::UNIX_EPOCH).saturating_sub(USAGE_RANGE));
    let graph = history::Graph::new(now, Owner::Tenant(tenant.0), Resolution::Month, (start, now));
    let mut graph = graph.map_err(|error| ApiError::Conflict(error.to_string()))?;
    let history = cx.history()?;
    while let Some(query) = graph.query() {
        graph.take(history.read(query).await?);
    }
    let history::Series { points, missing, is_incomplete, .. } = graph.finish();
    let month = |(time, counts): (clock::WallTime, Counts)| {
        let of = |field| u64::try_from(counts.get(field)).unwrap_or(0);
        wire::MonthlyUsage {
            month: time.to_string().chars().take("2026-11".len()).collect(),
            uplinks: of(field::UPLINKS),
            downlinks: of(field::TRANSMITTED),
            uplink_airtime_ms: of(field::RECEIVED_AIRTIME_US) / 1_000,
            downlink_airtime_ms: of(field::SENT_AIRTIME_US) / 1_000,
        }
    };
    Ok(wire::Usage {
        months: points.into_iter().map(month).collect(),
        quotas: quotas_to_wire(cx.state.quotas(tenant)),
        downlinks_this_hour: cx.state.downlinks_in_hour(tenant, now),
        warning: Gaps { missing, is_incomplete, shortage: None }.coverage(&cx.state).warning,
    })
}

pub(super) fn quotas_to_wire(quotas: Quotas) -> wire::Quotas {
    let Quotas { calls_per_minute, downlinks_per_hour, codec_ms_per_minute, integrations } = quotas;
    let integrations = integrations.unwrap_or(0);
    wire::Quotas { calls_per_minute, downlinks_per_hour, codec_ms_per_minute, integrations }
}

impl RequestContext {
    pub(super) fn quotas_of_wire(&self, tenant: Id, given: Option<wire::Quotas>) -> Option<Quotas> {
        let quotas = given.map_or(self.state.quotas(tenant), |given| Quotas {
            calls_per_minute: given.calls_per_minute,
            downlinks_per_hour: given.downlinks_per_hour,
            codec_ms_per_minute: given.codec_ms_per_minute,
            integrations: Some(given.integrations).filter(|most| *most > 0),
        });
        (quotas != Quotas::default()).then_some(quotas)
    }

    /// Counts a call against the quota of the caller's tenant. A user of several tenants has a
    /// count of its own, up to the highest quota, so that it uses up the calls of none of them.
    /// The pages of a stream do not count, so none is cut short.
    pub(crate) fn take_call_quota(&self, operation: &Operation) -> ApiResult<()> {
        let is_free = operation.timeout_response().is_some()
            || matches!(operation, Operation::ListFrames(list) if !list.0.cursor.is_empty())
            || matches!(operation, Operation::Logout(_));
        if self.caller.is_admin || is_free {
            return Ok(());
        }
        let limit = if self.caller.key.is_some() { Limit::KeyCalls } else { Limit::UserCalls };
        let of_user = self.caller.user.into_iter().flat_map(|id| self.state.tenants_of(id));
        let tenants: Vec<_> = of_user.map(|(id, _)| id).chain(self.caller.key_tenant).collect();
        let quotas = tenants.iter().map(|id| (self.state.quotas(*id).calls_per_minute, *id));
        let highest = quotas.max_by_key(|(most, _)| (*most == 0, *most));
        let Some((most @ 1.., tenant)) = highest else { return Ok(()) };
        let key = self.caller.user.filter(|_| tenants.len() > 1).unwrap_or(tenant).to_string();
        let taken = self.memory.rate_limits().take(limit, &key, most, self.now.instant);
        let Err(wait) = taken else { return Ok(()) };
        self.backend.run_in_loop(Box::new(move |node, _| node.count_call_over_quota(tenant)));
        let why = format!("the tenant has used up its quota of {most} calls in a minute");
        Err(ApiError::Throttled(why, wait))
    }

    /// Refuses a downlink that `apply` would refuse, and says when to try again.
    pub(crate) fn need_downlink_quota(&self, application: Option<Id>) -> ApiResult<()> {
        let Some(tenant) = application.and_then(|id| self.state.tenant_of(id)) else {
            return Ok(());
        };
        let into_hour = self.now.wall.since(clock::WallTime::UNIX_EPOCH).as_secs() % HOUR_S;
        let wait = u32::try_from(HOUR_S - into_hour).unwrap_or(1);
        let checked = self.state.check_downlink_quota(tenant, self.now.wall);
        checked.map_err(|refusal| ApiError::Throttled(refusal.to_string(), wait))
    }
}
