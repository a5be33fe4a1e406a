//! The calls about nodes, the cluster and its MQTT broker.

use api::http::ResponseFormat;
use api::ops::SetCopy;
use api::wire::{CopyChange, RotationPhase};

use super::{request, undo};
use crate::{CliError, Client, Reply};

calls! {
    GetNode {} => request();
    GetHealth {} => request().by(|route| route.form == ResponseFormat::Json);
    Drain {} => request();
    EndDrain {} => request();
    BackUp { passphrase, without } => request()
        .field("passphrase", passphrase.expose())
        .field("withoutEvents", without.events)
        .field("withoutHistory", without.history);
    GetBackups {} => request();
    SetBackupSchedule(schedule, passphrase) =>
        request().field("schedule", schedule).field("passphrase", passphrase.expose());
    EndBackupSchedule {} => request();
    StartSimulatedDevice(tenant, region) =>
        request().field("tenantId", tenant).field("region", region);
    StopSimulatedDevice {} => request();

    GetCluster {} => request();
    GetPartitions {} => request();
    GetClusterSettings {} => request();
    SetClusterSettings(settings) => request().body(settings);
    GetDbInfo {} => request();
    SetReplicationFactor(factor) => request().field("factor", factor);

    JoinCluster { target, discard_local } =>
        request().field("node", target).field("discardLocal", discard_local);
    LeaveCluster {} => request();
    StandAlone {} => request();
    RemoveMember { member } => request().field("node", member);
    RecoverCluster { end_sessions } =>
        request().field("acceptDataLoss", true).field("endSessions", end_sessions);
    GetDiscovery {} => request();
    EnableDiscovery {} => request();

    ListMembers {} => request();
    GetMemberLog { member, after } => request().at(member).query("after", after);
    PreviewMember(member) => request().at(member);
    DrainMember { member, undo: undoes } => if *undoes { undo() } else { request() }.at(member);
    PingNode(node) => request().field("node", node);

    GetUpgrade {} => request();
    FinishUpgrade {} => request();
    RotateCookie(rotation) => request()
        .field("cookie", rotation.cookie.as_ref().map(|cookie| cookie.expose()))
        .field("until", rotation.until.map(RotationPhase::from))
        .field("force", rotation.force);

    ListMqttClients(list) => request().queries(list);
    KickMqttClient(user, client_id) => request().at(user).at(client_id);
    ListMqttSessions(list) => request().queries(list);
    EndMqttSession(user, client_id) => request().at(user).at(client_id);
    ListRoutes(after) => request().query("afterFilter", after);
    CheckRoutes {} => request();
}

impl Client {
    /// Calls [`SetCopy`] with the kind as the user has written it: the server knows its spellings.
    pub fn set_copy(
        &self,
        table: &str,
        node_id: u64,
        kind: &str,
    ) -> Result<Reply<CopyChange>, CliError> {
        self.call_with::<SetCopy>(request().at(table).at(&node_id.to_string()).field("kind", kind))
    }
}
