//! Operations that read a feed: the event log, the live view, and the events of cluster members.

use std::collections::BTreeSet;

use lorawan::{DevEui, GatewayEui};
use node::{EventSelection, LineSelection};
use serde_json::{Value, json};
use store::Id;

use crate::ApiError;
use crate::call::{EventFilter, MemberFilter, WatchFilter};
use crate::context::{RequestContext, parse_eui};
use crate::endpoint::{ApiResult, endpoint};
use crate::event_pages::EventSearch;
use crate::http::{Params, ResponseFormat};
use crate::wire::{self, Empty, WatchLine};
use reports::question::TenantScope;

/// Default number of events per page.
const EVENTS_DEFAULT: u32 = 100;
/// Maximum number of events per page, even if the caller requests more.
const EVENTS_MAX: u32 = 1_000;
const EVENT_KINDS: [&str; 6] = ["up", "join", "status", "ack", "txack", "log"];

/// Fetch events from the event log.
#[derive(Clone, Debug)]
pub struct ReadEvents(pub EventFilter);

impl ReadEvents {
    fn empty_page(&self) -> Option<Value> {
        self.0.wait.then(|| json!({"events": [], "next": self.0.after}))
    }
}

#[endpoint(PerObject, Read, GET "/api/v1/events" {
    summary: "The event log above `after`; with `wait` the answer waits for the next event. As a \
        WebSocket: one event a message, as they come.",
    query: &[
        "after",
        "limit",
        "applicationId",
        "devEui",
        "wait",
        "tenantId",
        "event",
        "newestFirst",
        "before",
    ],
    form: ResponseFormat::Events,
    parse: |params| {
        let (newest_first, before) = (params.flag("newestFirst")?, params.number("before")?);
        Ok(Self(EventFilter { newest_first, before, ..event_filter(params)? }))
    },
}, GET "/api/v1/events/stream" {
    summary: "Events as they come: text/event-stream if accepted, else one JSON a line.",
    query: &["after", "applicationId", "devEui", "tenantId", "event"],
    form: ResponseFormat::EventStream,
    parse: |params| Ok(Self(event_filter(params)?)),
}, timeout_response = Self::empty_page)]
async fn read_events(cx: RequestContext, call: ReadEvents) -> ApiResult<wire::EventPage> {
    let ReadEvents(filter) = call;
    let application = match filter.application_id.as_str() {
        "" => None,
        text => Some(cx.application(text)?.id),
    };
    let device = cx.device_filter(&filter.dev_eui)?;
    let scope = cx.filter_scope(&filter.tenant_id)?;
    let kind = EVENT_KINDS.into_iter().find(|kind| *kind == filter.event);
    if kind.is_none() && !filter.event.is_empty() {
        let why = format!("one of {} is needed", EVENT_KINDS.join(", "));
        return Err(ApiError::invalid("event", why));
    }
    if filter.newest_first && filter.wait {
        return Err(ApiError::invalid("newestFirst", "this cannot wait for new events"));
    }
    if !filter.newest_first && filter.before.is_some() {
        return Err(ApiError::invalid("before", "this needs newestFirst=true"));
    }
    let next = cx.state.next_event();
    let from = filter.after.map_or(next, |after| after.saturating_add(1)).max(1);
    let limit = if filter.limit == 0 { EVENTS_DEFAULT } else { filter.limit.min(EVENTS_MAX) };
    let backend = cx.into_backend();
    let selection = EventSelection { scope, application, device, kind };
    let search = EventSearch { backend: &*backend, selection, limit: limit as usize };
    if filter.newest_first {
        search.newest(from, filter.before.map_or(next, |before| before.min(next))).await
    } else {
        search.oldest(from, filter.wait).await
    }
}

fn event_filter(params: &Params) -> ApiResult<EventFilter> {
    Ok(EventFilter {
        tenant_id: params.text("tenantId"),
        event: params.text("event"),
        ..params.events()?
    })
}

/// Fetch the events that record changes in cluster membership.
#[derive(Clone, Debug)]
pub struct WatchMembers(pub MemberFilter);

impl WatchMembers {
    fn empty_page(&self) -> Option<Value> {
        self.0.wait.then(|| json!({"events": [], "next": self.0.after, "missed": false}))
    }
}

#[endpoint(AdminRead, Local, GET "/api/v1/cluster/events" {
    summary: "What has happened to members of the cluster; with `wait` the next event.",
    query: &["after", "wait"],
    parse: |params| Ok(Self(params.members()?)),
}, timeout_response = Self::empty_page)]
async fn watch_members(cx: RequestContext, call: WatchMembers) -> ApiResult<wire::MemberEventPage> {
    let WatchMembers(filter) = call;
    let MemberFilter { after, wait } = filter;
    cx.into_backend().ask_node(move |node, _| node.member_events(after, wait)).await
}

/// Fetch entries from the live view, the activity feed that `tern watch` displays.
#[derive(Clone, Debug)]
pub struct Watch(pub WatchFilter);

impl Watch {
    fn empty_page(&self) -> Option<Value> {
        self.0.wait.then(|| json!({"lines": [], "next": self.0.after, "missed": 0}))
    }
}

#[endpoint(PerObject, Local, GET "/api/v1/watch" {
    summary: "The live view: the last frames and their verdicts; with `wait` the next line.",
    query: &["after", "devEui", "gatewayId", "wait"],
    parse: |params| Ok(Self(params.watch()?)),
}, GET "/api/v1/watch/stream" {
    summary: "The live view as a stream: text/event-stream if accepted, else one JSON a line.",
    query: &["after", "devEui", "gatewayId"],
    form: ResponseFormat::WatchStream,
    parse: |params| Ok(Self(params.watch()?)),
}, timeout_response = Self::empty_page)]
async fn watch(cx: RequestContext, call: Watch) -> ApiResult<wire::WatchPage> {
    let Watch(filter) = call;
    let device = cx.device_filter(&filter.dev_eui)?;
    let gateway = match filter.gateway_id.as_str() {
        "" => None,
        text => Some(parse_eui::<GatewayEui>("gatewayId", text)?),
    };
    let selection = LineSelection { scope: cx.tenant_scope(), device, gateway };
    let WatchFilter { after, wait, .. } = filter;
    cx.into_backend().ask_node(move |node, _| node.watch_lines(selection, after, wait)).await
}

/// Add an entry to the `tern watch` feed, saying that the HTTP server has rejected requests. This
/// operation is internal to the HTTP server and has no URL.
#[derive(Clone, Debug)]
pub struct NoteRefusals {
    /// The reason why the requests were rejected.
    pub reason: String,
    /// Number of requests that have been rejected since the previous report.
    pub count: u64,
}

#[endpoint(Admin, Local)]
async fn note_refusals(cx: RequestContext, call: NoteRefusals) -> ApiResult<Empty> {
    let NoteRefusals { reason, count } = call;
    let verdict = match count {
        1 => format!("request refused: {reason}"),
        count => format!("{count} requests refused: {reason}"),
    };
    let line = WatchLine { kind: "http".to_owned(), verdict, ..WatchLine::default() };
    cx.backend.with_node(|node, now| node.add_line(now, line)).await?;
    Ok(Empty {})
}

impl RequestContext {
    /// Returns the device that a filter names. Any well-formed DevEUI is accepted without looking
    /// it up, because its device may be deleted or not registered yet.
    pub(super) fn device_filter(&self, text: &str) -> ApiResult<Option<DevEui>> {
        match text.parse::<DevEui>() {
            Ok(dev_eui) => Ok(Some(dev_eui)),
            Err(_) if text.is_empty() => Ok(None),
            Err(_) => Ok(Some(self.device(text)?.0.dev_eui)),
        }
    }

    /// Returns the scope of the tenant that a filter names, or of the caller if it names none.
    pub(crate) fn filter_scope(&self, tenant: &str) -> ApiResult<TenantScope> {
        if tenant.is_empty() {
            return Ok(self.tenant_scope());
        }
        Ok(self.scope_in([self.tenant(tenant)?.id].into_iter()))
    }

    /// Returns the tenants whose events and live activity the caller is allowed to see.
    fn tenant_scope(&self) -> TenantScope {
        if self.caller.is_admin {
            return TenantScope::All;
        }
        self.scope_in(self.state.tenants().map(|one| one.id).filter(|id| self.rights(*id).read))
    }

    fn scope_in(&self, tenants: impl Iterator<Item = Id>) -> TenantScope {
        let (partly, whole): (BTreeSet<_>, _) =
            tenants.map(|id| id.0).partition(|id| self.rights(Id(*id)).is_limited);
        if partly.is_empty() {
            return TenantScope::Tenants(whole);
        }
        let applications = partly.iter().flat_map(|id| self.applications_of(Id(*id)));
        let applications = applications.map(|one| one.id.0).collect();
        TenantScope::Limited { whole, partly, applications }
    }
}
