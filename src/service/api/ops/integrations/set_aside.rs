//! Operations on the events that an integration has set aside.

use store::Command;
use store::integrations::DeliveryStep;
use store::set_aside::SetAsideEvent;

use crate::ApiError;
use crate::context::{RequestContext, contains, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty, List, ListQuery, SetAsideChoice};

/// List the events that an integration has set aside, oldest first.
#[endpoint(PerObject, List, GET "/api/v1/integrations/{id}/set-aside" {
    summary: "List the events that an integration has set aside.",
    query: &["limit", "offset", "search"],
    parse: |params| Ok(Self(params.path("id"), params.list()?)),
})]
async fn list_set_aside(
    cx: RequestContext,
    id: String,
    query: ListQuery,
) -> ApiResult<List<wire::SetAsideEvent>> {
    let all = cx.integration(&id)?.set_aside.iter().flat_map(|list| list.events.values());
    let found = all.filter(|one| contains(&query.search, &[&one.dev_eui.to_string(), &one.reason]));
    let (total_count, events) = page(query.limit, query.offset, found);
    Ok(List { total_count, result: events.into_iter().map(to_wire).collect() })
}

fn to_wire(event: &SetAsideEvent) -> wire::SetAsideEvent {
    wire::SetAsideEvent {
        sequence: event.sequence,
        time: Some(event.time),
        dev_eui: event.dev_eui.to_string(),
        reason: event.reason.clone(),
        is_requested: event.is_requested,
    }
}

/// Send events that are set aside again. One that fails again stays in the list.
#[endpoint(PerObject, Write, POST "/api/v1/integrations/{id}/resend" {
    summary: "Send events that are set aside again.",
    body: schema::<SetAsideChoice>,
    example: r#"{"sequence": 15230}"#,
    parse: |params| Ok(Self(params.path("id"), params.whole()?)),
})]
async fn resend_set_aside(
    cx: RequestContext,
    id: String,
    choice: SetAsideChoice,
) -> ApiResult<Empty> {
    cx.commit([command(&cx, &id, DeliveryStep::Resend(choice.sequence))?]).await
}

/// Give up on events that are set aside. They stay in the event log.
#[endpoint(PerObject, Write, POST "/api/v1/integrations/{id}/discard" {
    summary: "Give up on events that are set aside.",
    body: schema::<SetAsideChoice>,
    example: r#"{"sequence": 15230}"#,
    parse: |params| Ok(Self(params.path("id"), params.whole()?)),
})]
async fn discard_set_aside(
    cx: RequestContext,
    id: String,
    choice: SetAsideChoice,
) -> ApiResult<Empty> {
    cx.commit([command(&cx, &id, DeliveryStep::Discard(choice.sequence))?]).await
}

fn command(cx: &RequestContext, id: &str, step: DeliveryStep) -> ApiResult<Command> {
    let integration = cx.integration_to_change(id)?;
    if integration.set_aside.as_ref().is_none_or(|list| list.is_empty()) {
        let name = &integration.name;
        return Err(ApiError::NotFound(format!("integration `{name}` has set no events aside")));
    }
    Ok(Command::StepDelivery(integration.id, step))
}
