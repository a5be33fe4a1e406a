//! Operations on integrations. Who may manage an application's devices may manage these, and only
//! they see the secrets.

use clock::WallTime;
use integration::target::{self, Target};
use integration::test_event::IntegrationTest;
use store::integrations::{DeliveryStep, Integration, Progress};
use store::{Command, Id, Put, SiteName, Update};

use crate::ApiError;
use crate::context::{
    RequestContext, checked_name, contains, created, denied, missing, page_by_name,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{schema, wrapped};
use crate::wire::{self, Created, Empty, IntegrationKind, List, ListQuery};

/// Create an integration. It begins with the next event.
#[endpoint(PerObject, Write, POST "/api/v1/integrations" {
    summary: "Add an integration.",
    body: wrapped::<wire::Integration>,
    example: r#"{"integration": {"applicationId": "office", "name": "dashboard",
                    "url": "https://example.org/events", "events": ["up"]}}"#,
    parse: |params| Ok(Self(Box::new(params.needed("integration")?))),
})]
async fn create_integration(
    cx: RequestContext,
    integration: Box<wire::Integration>,
) -> ApiResult<Created> {
    let id = cx.new_id();
    cx.commit([cx.integration_creation(id, *integration)?]).await?;
    Ok(created(id))
}

/// List the integrations of one application, or all that the caller can see.
#[derive(Clone, Debug, Default)]
pub struct ListIntegrations(pub ListQuery, pub String);

#[endpoint(PerObject, List, GET "/api/v1/integrations" {
    summary: "List integrations.",
    query: &["limit", "offset", "search", "applicationId"],
    parse: |params| Ok(Self(params.list()?, params.text("applicationId"))),
})]
async fn list_integrations(
    cx: RequestContext,
    call: ListIntegrations,
) -> ApiResult<List<wire::IntegrationDetails>> {
    let ListIntegrations(query, application) = call;
    let only = Some(application).filter(|text| !text.is_empty());
    let only = only.map(|text| cx.application(&text).map(|one| one.id)).transpose()?;
    let mut all: Vec<_> = cx.integrations().collect();
    all.retain(|one| {
        only.is_none_or(|id| id == one.application_id) && contains(&query.search, &[&one.name])
    });
    let (total_count, items) = page_by_name(&query, all, |one| &one.name);
    let result = items.into_iter().map(|one| cx.integration_status(one));
    Ok(List { total_count, result: result.collect::<Result<_, _>>()? })
}

/// Show an integration, by its id or name.
#[endpoint(PerObject, Read, GET "/api/v1/integrations/{id}" {
    summary: "One integration.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_integration(cx: RequestContext, id: String) -> ApiResult<wire::IntegrationDetails> {
    cx.integration_status(cx.integration(&id)?)
}

/// Change an integration. It keeps its position.
#[endpoint(PerObject, Write, PUT "/api/v1/integrations/{id}" {
    summary: "Change, pause or resume an integration.",
    body: wrapped::<wire::Integration>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |integration: &mut wire::Integration, id| integration.id = id;
        Ok(Self(Box::new(params.with_path("integration", "id", set)?), params.if_updated_at()?))
    },
})]
async fn update_integration(
    cx: RequestContext,
    integration: Box<wire::Integration>,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    cx.commit([cx.integration_update(*integration, version)?]).await
}

/// Delete an integration. What it has not delivered stays in the event log.
#[endpoint(PerObject, Write, DELETE "/api/v1/integrations/{id}" {
    summary: "Delete an integration.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_integration(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteIntegration(cx.integration_to_change(&id)?.id)]).await
}

/// Deliver the events since a time again.
#[endpoint(PerObject, Write, POST "/api/v1/integrations/{id}/replay" {
    summary: "Deliver the events since a time again.",
    body: schema::<wire::Replay>,
    example: r#"{"since": "2026-11-20T12:00:00Z"}"#,
    parse: |params| Ok(Self(params.path("id"), params.whole()?)),
})]
async fn replay_integration(
    cx: RequestContext,
    id: String,
    replay: wire::Replay,
) -> ApiResult<Empty> {
    let (id, since) = (cx.integration_to_change(&id)?.id, cx.past_time(replay.since)?);
    let step = match &replay.redecode {
        None => DeliveryStep::Replay(since),
        Some(subject) => DeliveryStep::Redecode(cx.codec_subject(subject)?, since),
    };
    cx.commit([Command::StepDelivery(id, step)]).await
}

/// Give up on the event at which an integration fails.
#[endpoint(PerObject, Write, POST "/api/v1/integrations/{id}/skip" {
    summary: "Give up on the event at which an integration fails.",
    body: schema::<wire::Skip>,
    example: r#"{"position": 15230}"#,
    parse: |params| Ok(Self(params.path("id"), params.whole()?)),
})]
async fn skip_event(cx: RequestContext, id: String, skip: wire::Skip) -> ApiResult<Empty> {
    let one = cx.integration_to_change(&id)?;
    if one.progress.error.is_empty() || one.progress.waiting_since.is_none() {
        return Err(ApiError::Conflict("this integration is not stuck at an event".into()));
    }
    cx.commit([Command::StepDelivery(one.id, DeliveryStep::Skip(skip.position))]).await
}

/// Send a `log` event to an integration's target, and tell whether it was taken.
#[endpoint(PerObject, FreshRead, POST "/api/v1/integrations/{id}/test" {
    summary: "Send a `log` event to the target, from the node that delivers.",
    body: schema::<Empty>,
    example: "{}",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn test_integration(
    cx: RequestContext,
    id: String,
) -> ApiResult<wire::IntegrationTestResult> {
    let one = cx.integration_to_change(&id)?;
    let target = cx.target(one)?;
    let test = IntegrationTest::new(&cx.state, one, target, cx.new_id(), cx.now.wall);
    cx.backend.outbound()?.test_integration(test).await
}

const KINDS: [(IntegrationKind, target::Kind); 7] = [
    (IntegrationKind::Http, target::Kind::Http),
    (IntegrationKind::InfluxDb, target::Kind::InfluxDb),
    (IntegrationKind::ThingsBoard, target::Kind::ThingsBoard),
    (IntegrationKind::Postgresql, target::Kind::PostgreSql),
    (IntegrationKind::Mqtt, target::Kind::Mqtt),
    (IntegrationKind::Amqp, target::Kind::Amqp),
    (IntegrationKind::Kafka, target::Kind::Kafka),
];

fn target_of_wire(one: &wire::Integration) -> ApiResult<Target> {
    if !["", "JSON", "PROTOBUF"].contains(&one.encoding.as_str()) {
        return Err(ApiError::invalid("encoding", "JSON or PROTOBUF"));
    }
    let target = Target {
        kind: KINDS.iter().find(|(kind, _)| *kind == one.kind).map(|it| it.1).unwrap_or_default(),
        url: one.url.trim().to_owned(),
        headers: one.headers.clone(),
        signing_secret: one.signing_secret.trim().to_owned(),
        events: one.events.iter().map(|kind| kind.trim().to_lowercase()).collect(),
        is_protobuf: one.encoding == "PROTOBUF",
        topic: one.topic.trim().to_owned(),
        command_topic: one.command_topic.trim().to_owned(),
        ca_certificate: one.ca_certificate.trim().to_owned(),
        client_certificate: one.client_certificate.trim().to_owned(),
        client_key: one.client_key.trim().to_owned(),
        timeout_s: one.timeout_seconds,
        is_strict: one.is_strict,
        is_home_assistant: one.is_home_assistant,
        array_max: one.events_per_request,
    };
    target.check().map_err(|(field, why)| ApiError::invalid(field, why))?;
    Ok(target)
}

impl RequestContext {
    pub(super) fn integration_creation(
        &self,
        id: Id,
        given: wire::Integration,
    ) -> ApiResult<Command> {
        let application = self.application_to_change(&given.application_id)?.id;
        let value = self.integration_of_wire(id, application, given)?;
        Ok(Command::PutIntegration(Box::new(Put { must_exist: Some(false), value })))
    }

    pub(super) fn integration_update(
        &self,
        given: wire::Integration,
        if_updated_at: Option<WallTime>,
    ) -> ApiResult<Command> {
        let old = self.integration_to_change(&given.id)?;
        let (old_target, target) = (self.target(old)?, target_of_wire(&given)?);
        let is_same_place = old_target.has_place_of(&target);
        self.trail.changes_sealed(old_target.changed_fields(&target));
        let mut value = self.integration_of_wire(old.id, old.application_id, given)?;
        // An administrator who only pauses a tenant's integration does not vouch for its address.
        if is_same_place {
            value.is_trusted = old.is_trusted;
        }
        let update = Update::Integration(Box::new(Put { must_exist: Some(true), value }));
        self.update_command(update, if_updated_at)
    }

    fn integrations(&self) -> impl Iterator<Item = &Integration> {
        let all = self.state.integrations();
        all.filter(|one| self.application(&one.application_id.to_string()).is_ok())
    }

    pub(super) fn integration(&self, text: &str) -> ApiResult<&Integration> {
        let is_named = |one: &&Integration| one.name == text || one.id.to_string() == text;
        match self.integrations().filter(is_named).collect::<Vec<_>>()[..] {
            [] => Err(missing("integration", text)),
            [one] => Ok(one),
            _ => Err(ApiError::invalid("id", "several integrations have this name: give the id")),
        }
    }

    fn may_change_integration(&self, one: &Integration) -> bool {
        self.rights_in(one.application_id).devices
    }

    pub(super) fn integration_to_change(&self, text: &str) -> ApiResult<&Integration> {
        let one = Some(self.integration(text)?).filter(|one| self.may_change_integration(one));
        one.ok_or_else(|| denied("a device administrator"))
    }

    fn target(&self, one: &Integration) -> ApiResult<Target> {
        let why = || ApiError::Conflict(format!("the data key does not open `{}`", one.name));
        Target::open(&self.vault, one).ok_or_else(why)
    }

    pub(super) fn integration_of_wire(
        &self,
        id: Id,
        application_id: Id,
        one: wire::Integration,
    ) -> ApiResult<Integration> {
        let target = target_of_wire(&one)?;
        let old = self.state.integration(id).and_then(|old| old.site);
        let site = one.site.as_deref().map(str::trim).map_or(Ok(old), SiteName::optional);
        let site = site.map_err(|why| ApiError::invalid("site", why.to_string()))?;
        if target.array_max > 0 && !self.state.supports(store::Feature::EventArrays) {
            return Err(ApiError::invalid("eventsPerRequest", store::levels::FINISH_FIRST));
        }
        let nonce = self.random_bytes();
        Ok(Integration {
            id,
            application_id,
            name: checked_name("name", &one.name)?,
            target: target.seal(&self.vault, id, nonce),
            is_trusted: self.caller.is_writing_admin(),
            is_paused: one.is_paused,
            updated_at: WallTime::UNIX_EPOCH,
            progress: Progress::default(),
            set_aside: None,
            redecode: None,
            site,
        })
    }

    /// A node that delivers without a quorum knows better than its log.
    fn integration_status(&self, one: &Integration) -> ApiResult<wire::IntegrationDetails> {
        let stored = self.integration_to_wire(one)?;
        let Some(local) = self.local_deliveries.get(&one.id) else { return Ok(stored) };
        Ok(wire::IntegrationDetails {
            served_by: self.state.member_name(local.node),
            lag_seconds: local.waiting_since.map_or(0, |at| self.now.wall.since(at).as_secs()),
            last_error: local.error.clone(),
            ..stored
        })
    }

    pub(super) fn integration_to_wire(
        &self,
        one: &Integration,
    ) -> ApiResult<wire::IntegrationDetails> {
        let mut target = self.target(one)?;
        if !self.may_change_integration(one) {
            target.url = target.url().map(|url| url.origin()).unwrap_or_default();
            (target.headers, target.signing_secret, target.client_key) = Default::default();
        }
        let integration = wire::Integration {
            id: one.id.to_string(),
            application_id: one.application_id.to_string(),
            name: one.name.clone(),
            kind: KINDS
                .iter()
                .find(|(_, kind)| *kind == target.kind)
                .map(|it| it.0)
                .unwrap_or_default(),
            url: target.url,
            headers: target.headers,
            signing_secret: target.signing_secret,
            events: target.events,
            encoding: if target.is_protobuf { "PROTOBUF" } else { "JSON" }.to_owned(),
            topic: target.topic,
            command_topic: target.command_topic,
            ca_certificate: target.ca_certificate,
            client_certificate: target.client_certificate,
            client_key: target.client_key,
            timeout_seconds: target.timeout_s,
            is_strict: target.is_strict,
            is_home_assistant: target.is_home_assistant,
            events_per_request: target.array_max,
            site: Some(one.site.map(|site| site.to_string()).unwrap_or_default()),
            is_paused: one.is_paused,
        };
        let Progress { owner, next, waiting_since, delivered, skipped, lost, .. } = one.progress;
        let list = one.set_aside.as_ref();
        let named = one.progress.latest_skipped.iter().cloned();
        Ok(wire::IntegrationDetails {
            integration,
            updated_at: Some(one.updated_at),
            served_by: owner.map(|node| self.state.member_name(node)).unwrap_or_default(),
            position: next,
            lag_seconds: waiting_since.map_or(0, |at| self.now.wall.since(at).as_secs()),
            last_error: one.progress.error.clone(),
            delivered,
            skipped,
            set_aside: list.map_or(0, |list| list.events.len().try_into().unwrap_or(u32::MAX)),
            unlisted_since: list.and_then(|list| list.unlisted_since),
            expired: list.map_or(0, |list| list.expired),
            lost: lost + self.state.events_dropped_from(next),
            latest_skipped: named
                .map(|(sequence, reason)| wire::SkippedEvent { sequence, reason })
                .collect(),
        })
    }
}
