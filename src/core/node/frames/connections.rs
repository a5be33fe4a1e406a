//! Joins the connections of gateways to the broker, the registry and the other nodes.

use broker::{BrokerView, GatewayInput, GatewayNews, StreamId};
use clock::{Now, WallTime};
use gateway::{Admission, Connections, Failure, Proof, RadioPlan, Registry};
use lorawan::{GatewayEui, Region};
use secrets::Vault;
use store::model::{CredentialChange, CredentialCheck};
use store::{Command, Proposal, State};

use crate::NetworkSettings;
use crate::context::{Advance, Context};
use crate::input::Input;

/// Drives the stations' connections. It holds the part of their registry that never changes.
#[derive(Debug)]
pub(crate) struct Stations {
    settings: NetworkSettings,
    trust: Option<Vec<u8>>,
}

impl Stations {
    pub(crate) fn new(settings: &NetworkSettings, vault: &Vault) -> Self {
        Self { settings: settings.clone(), trust: crate::station_trust(settings, vault) }
    }

    pub(crate) fn with_connections(
        &self,
        cx: &mut Context,
        call: impl FnOnce(&mut Connections, &dyn Registry),
    ) {
        let registry = Registered { state: &cx.state, vault: &cx.vault, config: self };
        call(&mut cx.gateways.connections, &registry);
    }

    /// Handles an input of a station's connection. Gives any other input back.
    pub(crate) fn handle_input(&self, cx: &mut Context, now: Now, input: Input) -> Option<Input> {
        let connections = &mut cx.gateways.connections;
        if let Input::StreamOpened { stream, origin } = &input
            && stream.is_of_station()
        {
            connections.handle_opened(now.instant, stream.0, origin.peer);
        } else if let Input::StreamBytes { stream, bytes } = &input
            && stream.is_of_station()
        {
            self.with_connections(cx, |connections, registry| {
                connections.handle_bytes(now, stream.0, bytes, registry)
            });
        } else if let Input::StreamDrained { stream, bytes } = input
            && stream.is_of_station()
        {
            connections.handle_drained(stream.0, bytes);
        } else {
            if let Input::StreamClosed { stream } = input {
                connections.handle_closed(now.instant, stream.0);
            }
            return Some(input);
        }
        None
    }

    /// Checks the connections of the gateways that an entry has named. Other changes reach a
    /// connection with its next review.
    pub(crate) fn follow(&self, cx: &mut Context, now: Now, advance: Advance<'_>) {
        let Advance::Entry { entry, .. } = advance else { return };
        for Proposal { command, .. } in &entry.proposals {
            let gateway = if let Command::SetGatewayCredentials(id, _)
            | Command::DeleteGateway(id) = command
            {
                *id
            } else if let Command::PutGateway(put) = command {
                put.value.gateway_id
            } else if let Command::UpdateIfUnchanged { update, .. } = command
                && let store::Update::Gateway(put) = &**update
            {
                put.value.gateway_id
            } else {
                continue;
            };
            self.with_connections(cx, |connections, registry| {
                connections.review(now, gateway, registry)
            });
            cx.broker.handle_gateway_changed(BrokerView { now, state: &cx.state }, gateway);
        }
    }
}

struct Registered<'a> {
    state: &'a State,
    vault: &'a Vault,
    config: &'a Stations,
}

const fn admission(check: CredentialCheck) -> Result<Admission, Failure> {
    match check {
        CredentialCheck::NotNeeded => Ok(Admission::Open),
        CredentialCheck::Current => Ok(Admission::Current),
        CredentialCheck::Next => Ok(Admission::Next),
        CredentialCheck::Missing => Err(Failure::NoCredentials),
        CredentialCheck::Wrong => Err(Failure::WrongCredentials),
        CredentialCheck::Revoked => Err(Failure::Revoked),
    }
}

impl Registry for Registered<'_> {
    fn revision(&self, gateway: GatewayEui) -> Option<[Option<WallTime>; 2]> {
        let gateway = self.state.gateway(gateway)?;
        let own = gateway.channel_plan.as_ref().filter(|of| !of.plan.is_built_in);
        let plan =
            own.and_then(|of| self.state.channel_plans().find(|one| one.name == of.plan.name));
        Some([Some(gateway.updated_at), plan.and_then(|plan| plan.updated_at)])
    }

    fn admit(&self, gateway: GatewayEui, proof: &Proof) -> Result<Admission, Failure> {
        let gateway = self.state.gateway(gateway).ok_or(Failure::Unregistered)?;
        admission(gateway.check(proof.token, proof.certificate))
    }

    fn radio_plan(&self, gateway: GatewayEui) -> Result<RadioPlan, String> {
        let gateway =
            self.state.gateway(gateway).ok_or_else(|| Failure::Unregistered.to_string())?;
        crate::radio_plan(self.state, &self.config.settings, gateway)
    }

    fn uses_class_b(&self, region: &Region) -> bool {
        crate::uses_class_b(self.state, region)
    }

    fn trust(&self) -> Option<Vec<u8>> {
        self.config.trust.clone()
    }

    fn next_identity(&self, gateway: GatewayEui) -> Option<Vec<u8>> {
        let (_, sealed) = self.state.gateway(gateway)?.credentials.as_ref()?.next.as_ref()?;
        self.vault.open(&secrets::aad_gateway(gateway), sealed).map(|bytes| bytes.to_vec())
    }
}

/// Passes on what an MQTT client has said of a gateway.
pub(crate) fn handle_gateway_input(cx: &mut Context, now: Now, input: GatewayInput) {
    let GatewayInput { stream: StreamId(stream), peer: from, gateway, what, .. } = input;
    let connections = &mut cx.gateways.connections;
    match what {
        GatewayNews::Message { kind, .. } if cx.halted && kind != "up" => {}
        GatewayNews::Message { kind, command_topic, is_subscribed, payload } => {
            let event = gateway::mqtt::Event {
                stream,
                from,
                gateway,
                kind: &kind,
                command_topic: &command_topic,
                is_subscribed,
                payload: &payload,
            };
            connections.handle_event(now.instant, &event, cx.state.gateway(gateway).is_some());
        }
        GatewayNews::Unsubscribed => connections.handle_unsubscribed(now.instant, stream, gateway),
        GatewayNews::Refused(check) => {
            connections.handle_unsubscribed(now.instant, stream, gateway);
            let failure = match admission(check) {
                Ok(Admission::Open) => Failure::NoToken,
                Ok(Admission::Current | Admission::Next) => Failure::WrongCredentials,
                Err(failure) => failure,
            };
            connections.fail(now.instant, from, Some(gateway), failure);
        }
    }
}

pub(crate) fn publish_command(
    cx: &mut Context,
    now: Now,
    stream: u64,
    gateway: GatewayEui,
    topic: &str,
    payload: Vec<u8>,
) {
    let view = BrokerView { now, state: &cx.state };
    if !cx.broker.send_command(view, (StreamId(stream), gateway), topic, payload) {
        cx.metrics.downlinks.count("no_path");
        cx.gateways.connections.handle_unsubscribed(now.instant, stream, gateway);
    }
}

/// Refuses a datagram that names a gateway with credentials, and returns whether it has.
pub(crate) fn refuses_datagram(
    cx: &mut Context,
    now: Now,
    from: std::net::SocketAddr,
    datagram: &[u8],
) -> bool {
    let named = datagram
        .get(4..)
        .and_then(<[u8]>::first_chunk)
        .map(|bytes| GatewayEui::from_be_bytes(*bytes));
    let named = named
        .filter(|id| cx.state.gateway(*id).is_some_and(|gateway| gateway.credentials.is_some()));
    if let Some(gateway) = named {
        cx.gateways.refuse_datagram(now.instant, from, gateway);
    }
    named.is_some()
}

/// Ends the old credential of a station that has used the new one. If the proposal is lost, the
/// station's next review repeats it.
pub(crate) fn confirm_credential(cx: &mut Context, gateway: GatewayEui) {
    let credentials = cx.state.gateway(gateway).and_then(|gateway| gateway.credentials.as_ref());
    let Some((next, _)) = credentials.and_then(|all| all.next.as_ref()) else { return };
    let command =
        Command::SetGatewayCredentials(gateway, Box::new(CredentialChange::Confirm(*next)));
    cx.propose_unawaited(command);
}
