//! Operations on the events that an integration has set aside.

use store::integrations::DeliveryStep;
use store::set_aside::SetAsideEvent;
use store::{Command, Feature};

use crate::ApiError;
use crate::context::{RequestContext, contains, page, unfinished_upgrade};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, get, post, schema};
use crate::wire::{self, Empty, List, ListQuery, SetAsideChoice};

/// List the events that an integration has set aside, oldest first.
#[derive(Clone, Debug)]
pub struct ListSetAside(pub String, pub ListQuery);

impl Endpoint for ListSetAside {
    type Response = List<wire::SetAsideEvent>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "List the events that an integration has set aside.";
        vec![
            get("/api/v1/integrations/{id}/set-aside", summary, |p| {
                Ok(Self(p.path("id"), p.list()?))
            })
            .query(&["limit", "offset", "search"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, query): Self) -> Handled<Self> {
        let all = cx.integration(&id)?.set_aside.iter().flat_map(|list| list.events.values());
        let found =
            all.filter(|one| contains(&query.search, &[&one.dev_eui.to_string(), &one.reason]));
        let (total_count, events) = page(query.limit, query.offset, found);
        Ok(List { total_count, result: events.into_iter().map(to_wire).collect() })
    }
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
#[derive(Clone, Debug)]
pub struct ResendSetAside(pub String, pub SetAsideChoice);

impl Endpoint for ResendSetAside {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "Send events that are set aside again.";
        vec![
            post("/api/v1/integrations/{id}/resend", summary, schema::<SetAsideChoice>, |p| {
                Ok(Self(p.path("id"), p.whole()?))
            })
            .example(r#"{"sequence": 15230}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, choice): Self) -> Handled<Self> {
        cx.commit([command(&cx, &id, DeliveryStep::Resend(choice.sequence))?]).await
    }
}

/// Give up on events that are set aside. They stay in the event log.
#[derive(Clone, Debug)]
pub struct DiscardSetAside(pub String, pub SetAsideChoice);

impl Endpoint for DiscardSetAside {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "Give up on events that are set aside.";
        vec![
            post("/api/v1/integrations/{id}/discard", summary, schema::<SetAsideChoice>, |p| {
                Ok(Self(p.path("id"), p.whole()?))
            })
            .example(r#"{"sequence": 15230}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, choice): Self) -> Handled<Self> {
        cx.commit([command(&cx, &id, DeliveryStep::Discard(choice.sequence))?]).await
    }
}

fn command(cx: &RequestContext, id: &str, step: DeliveryStep) -> Result<Command, ApiError> {
    let id = cx.integration_to_change(id)?.id;
    if !cx.state.supports(Feature::SetAside) {
        return Err(unfinished_upgrade());
    }
    Ok(Command::StepDelivery(id, step))
}
