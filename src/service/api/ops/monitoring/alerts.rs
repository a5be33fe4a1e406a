//! Operations on alerts. None needs a quorum: a node that is cut off shows its own alerts, and
//! takes acknowledgements.

use std::collections::BTreeMap;

use reports::alert_text::KINDS;
use schemars::JsonSchema;
use serde::Deserialize;
use store::Id;
use store::alerts::AlertKind;

use super::alert_lists::{self, AlertScope, view_of};
use crate::ApiError;
use crate::context::{RequestContext, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty, ListQuery};

/// Maximum length of the comment of an acknowledgement.
const COMMENT_BYTES_MAX: usize = 1_000;

/// Returns the caller's rights in one tenant or, if the text is empty, in all that it can see.
pub(super) fn scope(cx: &RequestContext, tenant: &str) -> ApiResult<AlertScope> {
    let in_tenant = |id: Id| {
        let rights = cx.rights(id);
        rights.read.then_some((Some(id), (rights.devices, rights.gateways)))
    };
    let with_limits = |rights: BTreeMap<Option<Id>, _>| {
        let granted = |id| cx.applications_of(id).map(|one| (one.id, cx.rights_in(one.id).devices));
        let limited = rights.keys().flatten().filter(|id| cx.rights(**id).is_limited);
        let limited = limited.map(|id| (*id, granted(*id).collect())).collect();
        Ok(AlertScope { rights, limited })
    };
    if !tenant.is_empty() {
        return with_limits(in_tenant(cx.tenant(tenant)?.id).into_iter().collect());
    }
    let writes = cx.caller.is_writing_admin();
    let cluster = cx.caller.is_admin.then_some((None, (writes, writes)));
    let tenants = cx.state.tenants().filter_map(|one| in_tenant(one.id));
    with_limits(tenants.chain(cluster).collect())
}

/// Parses a list like `disk,codec_failing`.
fn parse_kinds(text: &str) -> ApiResult<Vec<AlertKind>> {
    let parse = |word: &str| {
        let word = word.to_ascii_lowercase().replace('-', "_");
        let known = KINDS.iter().find(|(_, name, _)| *name == word);
        known.map(|(kind, ..)| *kind).ok_or_else(|| {
            let names = KINDS.map(|(_, name, _)| name).join(", ");
            ApiError::invalid("kinds", format!("the kinds of alert are {names}"))
        })
    };
    text.split([',', ' ']).filter(|word| !word.is_empty()).map(parse).collect()
}

/// List the alerts that the caller can see.
#[derive(Clone, Debug, Default)]
pub struct ListAlerts {
    /// Paging, and the tenant.
    pub query: ListQuery,
    /// Whether to list the alerts that have ended, and not the open ones.
    pub ended: bool,
    /// Only these kinds, separated by commas; all if it is empty.
    pub kinds: String,
}

#[endpoint(PerObject, AlwaysLocal, GET "/api/v1/alerts" {
    summary: "List the open alerts, or those that have ended.",
    query: &["limit", "offset", "tenantId", "ended", "kinds"],
    parse: |params| {
        let kinds = params.text("kinds");
        Ok(Self { query: params.list()?, ended: params.flag("ended")?, kinds })
    },
})]
async fn list_alerts(cx: RequestContext, request: ListAlerts) -> ApiResult<wire::AlertList> {
    let kinds = parse_kinds(&request.kinds)?;
    let scope = scope(&cx, &request.query.tenant_id)?;
    let view = view_of(&cx).await?;
    let history = cx.backend.history()?;
    let mut list = alert_lists::list(history, &view, &scope, &request, &kinds).await;
    let is_enabled = cx.backend.outbound()?.alert_settings().is_some();
    list.warnings.extend(alert_lists::warning(&view, is_enabled));
    Ok(list)
}

/// Acknowledge an open alert, or take that back.
#[derive(Clone, Debug)]
pub struct AcknowledgeAlert {
    /// The alert's id.
    pub id: String,
    /// `None` takes the acknowledgement back.
    pub comment: Option<String>,
}

#[endpoint(PerObject, AlwaysLocal, PUT "/api/v1/alerts/{id}/acknowledgement" {
    summary: "Acknowledge an open alert.",
    body: schema::<AcknowledgeRequest>,
    example: r#"{"comment": "The electrician comes on Monday."}"#,
    parse: |params| {
        let comment = Some(params.whole::<AcknowledgeRequest>()?.comment);
        Ok(Self { id: params.path("id"), comment })
    },
}, DELETE "/api/v1/alerts/{id}/acknowledgement" {
    summary: "Take an acknowledgement back.",
    parse: |params| Ok(Self { id: params.path("id"), comment: None }),
})]
async fn acknowledge_alert(
    cx: RequestContext,
    call: AcknowledgeAlert,
) -> ApiResult<wire::AlertReceipt> {
    let AcknowledgeAlert { id, comment } = call;
    if cx.caller.is_read_only {
        return Err(denied("an administrator"));
    }
    if comment.as_ref().is_some_and(|text| text.len() > COMMENT_BYTES_MAX) {
        return Err(ApiError::invalid("comment", format!("at most {COMMENT_BYTES_MAX} bytes")));
    }
    cx.trail.details(if comment.is_some() { id.clone() } else { format!("{id}, taken back") });
    let user = cx.caller.user.and_then(|id| cx.state.user(id));
    let author = user.map(|user| user.email.clone()).unwrap_or_default();
    let note = comment.map(|text| history::Note { text, author, written_at: cx.now.wall });
    let view = view_of(&cx).await?;
    alert_lists::acknowledge(cx.backend.history()?, &view, &scope(&cx, "")?, &id, note).await
}

/// A request to acknowledge an alert.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
struct AcknowledgeRequest {
    /// A text for the others who see the alert, at most 1,000 bytes.
    comment: String,
}

/// Show where notifications go.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/alert-channels" {
    summary: "Where notifications go, and what waits.",
})]
async fn list_alert_channels(cx: RequestContext) -> ApiResult<wire::AlertChannels> {
    let settings = cx.backend.outbound()?.alert_settings();
    Ok(alert_lists::channels(settings.as_ref(), &view_of(&cx).await?))
}

/// Send a test from this node through each channel that is set up.
#[endpoint(Admin, AlwaysLocal, POST "/api/v1/alert-channels/test" {
    summary: "Send a test through each channel; 200 also if one fails.",
    body: schema::<Empty>,
})]
async fn test_alert_channels(cx: RequestContext) -> ApiResult<wire::AlertChannels> {
    alert_lists::test(&cx, &view_of(&cx).await?).await
}
