//! The calls about events, frames, the history, alerts and integrations.

use api::ops::NoteSubject;
use api::{FrameFilter, GraphQuery, TimeRange};

use super::{request, undo};
use crate::Request;

calls! {
    ReadEvents(filter) => request()
        .query("after", filter.after)
        .query("before", filter.before)
        .query("limit", filter.limit)
        .query("tenantId", &filter.tenant_id)
        .query("applicationId", &filter.application_id)
        .query("devEui", &filter.dev_eui)
        .query("event", &filter.event)
        .query("newestFirst", filter.newest_first)
        .query("wait", filter.wait);
    WatchCluster(filter) => frames(filter);
    ListFrames(filter) => frames(filter);
    GetFrame(id) => request().at(id);
    GetTraffic(tenant) => request().query("tenantId", tenant);
    ListUnknownDevices(tenant) => request().query("tenantId", tenant);
    GetGatewayStats(gateway) => request().at(gateway);

    GetTrafficGraph(tenant, query) => graph(query).query("tenantId", tenant);
    GetDeviceGraph(device, query) => graph(query).at(device);
    GetGatewayGraph(gateway, query) => graph(query).at(gateway);
    GetNodeGraph(member, query) => graph(query).at(member);
    ListPastFrames(filter, range) => within(frames(filter), range);
    GetNote(subject) => note(subject);
    SetNote(subject, text) => note(subject).field("text", text);
    DeleteNote(subject) => note(subject);

    ListAlerts { query, ended, kinds } =>
        request().queries(query).query("ended", ended).query("kinds", kinds);
    AcknowledgeAlert { id, comment } => match comment {
        Some(comment) => request().at(id).field("comment", comment),
        None => undo().at(id),
    };
    ListProblems(tenant) => request().query("tenantId", tenant);
    GetAlertRecipients(tenant) => request().at(tenant);
    SetAlertRecipients(tenant, addresses) => request().at(tenant).field("addresses", addresses);
    TestAlertRecipients(tenant) => request().at(tenant);
    ListAlertChannels {} => request();
    TestAlertChannels {} => request();

    CreateIntegration(integration) => request().field("integration", integration);
    ListIntegrations(list, application) =>
        request().queries(list).query("applicationId", application);
    GetIntegration(id) => request().at(id);
    UpdateIntegration(new, version) =>
        request().at(&new.id).query("ifUpdatedAt", version).field("integration", new);
    DeleteIntegration(id) => request().at(id);
    ReplayIntegration(id, replay) => request().at(id).body(replay);
    SkipEvent(id, skip) => request().at(id).body(skip);
    TestIntegration(id) => request().at(id);
    ListSetAside(id, list) => request().at(id).queries(list);
    ResendSetAside(id, choice) => request().at(id).body(choice);
    DiscardSetAside(id, choice) => request().at(id).body(choice);
}

fn frames(filter: &FrameFilter) -> Request {
    request()
        .query("cursor", &filter.cursor)
        .query("limit", filter.limit)
        .query("devEui", &filter.dev_eui)
        .query("gatewayId", &filter.gateway_id)
        .query("tenantId", &filter.tenant_id)
        .query("applicationId", &filter.application_id)
        .query("devAddr", &filter.dev_addr)
        .query("kind", filter.kind)
        .query("outcome", filter.outcome)
        .query("problems", filter.problems)
}

fn graph(query: &GraphQuery) -> Request {
    within(request(), &query.range).query("resolution", query.resolution)
}

fn within(request: Request, range: &TimeRange) -> Request {
    let last = range.last.map(|last| format!("{}ms", last.as_millis()));
    request.query("start", range.start).query("end", range.end).query("last", last)
}

fn note(subject: &NoteSubject) -> Request {
    match subject {
        NoteSubject::Device(device) => {
            request().by(|route| route.path.contains("/devices/")).at(device)
        }
        NoteSubject::Gateway(gateway) => {
            request().by(|route| route.path.contains("/gateways/")).at(gateway)
        }
    }
}
