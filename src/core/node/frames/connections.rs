//! Joins the connections of gateways to the broker, the registry and the other nodes.

use crate::NetworkSettings;
use broker::{BrokerView, GatewayInput, GatewayNews, StreamId};
use clock::{Now, WallTime};
use gateway::{Admission, Connections, Failure, Proof, RadioPlan, Registry};
use lorawan::{GatewayEui, Region};
use rand_chacha::rand_core::Rng as _;
use secrets::Vault;
use store::model::{CredentialChange, CredentialCheck};
use store::{Command, Entry, Proposal, RequestId, State};

use crate::effect::Effect;
use crate::input::Input;
use crate::machine::Node;

/// What the registry is made from that does not change while a node runs.
#[derive(Debug)]
pub(crate) struct StationConfig {
    settings: NetworkSettings,
    trust: Option<Vec<u8>>,
}

impl StationConfig {
    pub(crate) fn new(settings: &NetworkSettings, vault: &Vault) -> Self {
        Self { settings: settings.clone(), trust: crate::station_trust(settings, vault) }
    }
}

struct Registered<'a> {
    state: &'a State,
    vault: &'a Vault,
    config: &'a StationConfig,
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

impl Node {
    pub(crate) fn with_connections(&mut self, call: impl FnOnce(&mut Connections, &dyn Registry)) {
        let registry =
            Registered { state: &self.state, vault: &self.vault, config: &self.stations };
        call(&mut self.gateways.connections, &registry);
    }

    /// Handles an input of a station's connection. Gives any other input back.
    pub(crate) fn handle_station(&mut self, now: Now, input: Input) -> Option<Input> {
        let connections = &mut self.gateways.connections;
        if let Input::StreamOpened { stream, origin } = &input
            && stream.is_of_station()
        {
            connections.handle_opened(now.instant, stream.0, origin.peer);
        } else if let Input::StreamBytes { stream, bytes } = &input
            && stream.is_of_station()
        {
            self.with_connections(|all, registry| all.handle_bytes(now, stream.0, bytes, registry));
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

    /// Passes on what MQTT clients have said of gateways.
    pub(crate) fn take_gateway_inputs(&mut self, now: Now) {
        for GatewayInput { stream: StreamId(stream), peer: from, gateway, what } in
            self.broker.take_gateway_inputs()
        {
            let connections = &mut self.gateways.connections;
            match what {
                GatewayNews::Message { kind, .. } if self.halted => {
                    if kind == "up" && self.state.gateway(gateway).is_some() {
                        self.count_unserved_uplink(now, gateway);
                    }
                }
                GatewayNews::Message { kind, command_topic, is_subscribed, payload } => {
                    let (kind, command_topic, payload) = (&*kind, &*command_topic, &*payload);
                    let event = gateway::mqtt::Event {
                        stream,
                        from,
                        gateway,
                        kind,
                        command_topic,
                        is_subscribed,
                        payload,
                    };
                    connections.handle_event(
                        now.instant,
                        &event,
                        self.state.gateway(gateway).is_some(),
                    );
                }
                GatewayNews::Unsubscribed => {
                    connections.handle_unsubscribed(now.instant, stream, gateway)
                }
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
    }

    pub(crate) fn publish_command(
        &mut self,
        now: Now,
        (stream, gateway): (u64, GatewayEui),
        topic: &str,
        payload: Vec<u8>,
    ) {
        let view = BrokerView { now, state: &self.state };
        if !self.broker.send_command(view, (StreamId(stream), gateway), topic, payload) {
            self.metrics.downlinks.count("no_path");
            self.gateways.connections.handle_unsubscribed(now.instant, stream, gateway);
        }
    }

    /// Refuses a datagram that names a gateway with credentials, and returns whether it has.
    pub(crate) fn refuses_datagram(
        &mut self,
        now: Now,
        from: std::net::SocketAddr,
        datagram: &[u8],
    ) -> bool {
        let named = datagram
            .get(4..)
            .and_then(<[u8]>::first_chunk)
            .map(|it| GatewayEui::from_be_bytes(*it));
        let named =
            named.filter(|id| self.state.gateway(*id).is_some_and(|one| one.credentials.is_some()));
        if let Some(gateway) = named {
            self.gateways.refuse_datagram(now.instant, from, gateway);
        }
        named.is_some()
    }

    /// Ends the old credential of a station that has used the new one. If the proposal is lost, the
    /// station's next review repeats it.
    pub(crate) fn confirm_credential(&mut self, gateway: GatewayEui) {
        let credentials = self.state.gateway(gateway).and_then(|one| one.credentials.as_ref());
        let Some((next, _)) = credentials.and_then(|all| all.next.as_ref()) else { return };
        let command =
            Command::SetGatewayCredentials(gateway, Box::new(CredentialChange::Confirm(*next)));
        let mut request = RequestId([0; 16]);
        self.rng.fill_bytes(&mut request.0);
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
    }

    /// Checks the connections of the gateways that an entry has named. Other changes reach a
    /// connection with its next review.
    pub(crate) fn review_connections(&mut self, now: Now, entry: &Entry) {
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
            self.with_connections(|all, registry| all.review(now, gateway, registry));
            self.broker.handle_gateway_changed(BrokerView { now, state: &self.state }, gateway);
        }
    }
}
