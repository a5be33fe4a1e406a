//! Tests the API without a running node. The test fixture stands in for the I/O layer, for example
//! by hashing passwords and reading the event log. The tests apply proposed commands to a real
//! replicated state.

use std::collections::VecDeque;

use clock::{Instant, Now, WallTime};
use secrets::{Secret, Vault};
use store::model::{PasswordHash, Tenant, User};
use store::{Entry, EventRecord, NodeId, Proposal, ProposalError, RequestId, State};

use super::wire::{self, ListQuery};
use super::*;
use crate::effect::{CallId, Effect};

mod access;
mod channel_plans;
mod devices;
mod feeds;
mod fleet;
mod fuota;
mod import;
mod integrations;
mod lorawan_1_1;
mod multicast;
mod past;
mod roles;
mod rx_windows;
mod updates;

/// A mock node that has received messages from exactly one gateway.
struct MockNode {
    state: wire::NodeState,
}

impl NodeView for MockNode {
    fn gateway_path(&self, id: lorawan::GatewayEui) -> Option<GatewayPath> {
        let heard: lorawan::GatewayEui = "0000000000000001".parse().unwrap();
        (id == heard).then_some(GatewayPath {
            last_seen_at: WallTime::from_unix_secs(1_000),
            age_ms: 61_000,
            pull_age_ms: Some(12_500),
            is_connected: None,
        })
    }
    fn unknown_gateways(&self) -> Vec<wire::UnknownGateway> {
        Vec::new()
    }
    fn state(&self) -> wire::NodeState {
        self.state
    }
    fn info(&self) -> wire::NodeInfo {
        wire::NodeInfo { data: "/data".into(), ..wire::NodeInfo::default() }
    }
    fn metrics(&self) -> Vec<wire::Metric> {
        Vec::new()
    }
}

/// The test fixture: an `Api` instance and the replicated state behind it. The fixture's clock
/// advances only when a test sets it.
struct Fixture {
    api: Api,
    state: State,
    vault: Vault,
    node: MockNode,
    index: u64,
    seconds: u64,
    calls: u64,
    events: Vec<EventRecord>,
    /// If set, every Raft proposal fails with this error.
    fail: Option<ProposalError>,
    responses: VecDeque<(CallId, Result<Outcome, ApiError>)>,
}

const ADMIN_PASSWORD: &str = "first password";

impl Fixture {
    fn new() -> Self {
        Self::at_level(store::limits::FEATURE_LEVEL)
    }

    fn at_level(level: u32) -> Self {
        let settings = ApiSettings {
            stations: gateway::station::StationSettings::default(),
            region: "EU868".into(),
            channels: None,
            net_id: lorawan::NetId::default(),
            mqtt_port: 1883,
        };
        let mut world = Self {
            api: Api::new(settings, [7; 32]),
            state: State::new(),
            vault: Vault::new(1, &[3; 32]),
            node: MockNode { state: wire::NodeState::Ready },
            index: 0,
            seconds: 1_000,
            calls: 0,
            events: Vec::new(),
            fail: None,
            responses: VecDeque::new(),
        };
        let admin = User {
            id: store::Id([0xAD; 16]),
            email: "admin".into(),
            note: String::new(),
            is_admin: true,
            is_active: true,
            password: PasswordHash::Sha256(auth::digest(ADMIN_PASSWORD.as_bytes())),
            generation: 0,
            created_at: WallTime::UNIX_EPOCH,
            updated_at: WallTime::UNIX_EPOCH,
        };
        let tenant = Tenant {
            id: store::Id([0x01; 16]),
            name: "home".into(),
            can_have_gateways: true,
            ..Tenant::default()
        };
        world.apply(Proposal {
            request: RequestId([0; 16]),
            command: store::Command::Bootstrap {
                cluster_id: store::Id([9; 16]),
                cluster_name: "test".into(),
                node: NodeId(1),
                admin,
                tenant,
                initial_members: Vec::new(),
                feature_level: Some(level),
            },
        });
        world
    }

    fn apply(&mut self, proposal: Proposal) {
        self.index += 1;
        let request = proposal.request;
        let wall = WallTime::from_unix_secs(i64::try_from(self.seconds).unwrap());
        let entry = Entry { wall, elapsed_micros: 0, proposals: vec![proposal] };
        let applied = self.state.apply(self.index, &entry).unwrap();
        for (replied, reply) in &applied.replies {
            assert_eq!(*replied, request);
            self.api.handle_reply(request, reply);
        }
        for record in applied.events {
            self.api.handle_event(&record);
            self.events.push(record);
        }
    }

    fn now(&self) -> Now {
        Now {
            instant: Instant::from_secs(self.seconds),
            wall: WallTime::from_unix_secs(i64::try_from(self.seconds).unwrap()),
        }
    }

    /// Passes an input to the API, and then performs any I/O that the API asks for.
    fn with(&mut self, input: impl FnOnce(&mut Api, &ApiView<'_>)) {
        let now = self.now();
        let view = ApiView { now, state: &self.state, vault: &self.vault, node: &self.node };
        input(&mut self.api, &view);
        self.drain();
    }

    fn drain(&mut self) {
        while let Some(effect) = self.api.poll_effect() {
            match effect {
                Effect::Reply { call, result } => self.responses.push_back((call, result)),
                Effect::Propose(proposal) => match self.fail {
                    Some(why) => {
                        assert!(self.api.handle_proposal_failed(proposal.request, why));
                    }
                    None => self.apply(proposal),
                },
                Effect::RunScript { token, job } => {
                    assert_eq!(job.input.task, codec::Task::Compile, "real processes run scripts");
                    let compiled = Ok(codec::Output::Object(codec::Object::new()));
                    self.api.handle_script_ran(token, compiled.into());
                }
                Effect::HashPassword { token, password, .. } => {
                    let phc = format!("phc:{}", password.expose());
                    assert!(self.api.handle_password_hashed(self.now(), token, phc));
                }
                Effect::CheckPassword { token, password, phc } => {
                    let fits = phc == format!("phc:{}", password.expose());
                    assert!(self.api.handle_password_checked(self.now(), token, fits));
                }
                Effect::ScanEvents { token, mut scan } => {
                    while let Some((from, limit)) = scan.next() {
                        let events = self.events.iter().filter(|record| record.sequence >= from);
                        scan.take(&events.take(limit).cloned().collect::<Vec<_>>());
                    }
                    self.with(|api, view| api.handle_events_scanned(view, token, *scan));
                }
                Effect::RunList { call, request } => {
                    self.responses.push_back((call, request.run()));
                }
                Effect::TransferLeadership => {}
                other @ (Effect::Cluster { .. } | Effect::HistoryCall { .. }) => {
                    panic!("these tests have no host: {other:?}")
                }
            }
        }
    }

    /// Starts an API call without waiting for the response.
    fn begin(&mut self, credentials: &Credentials, operation: impl Into<Operation>) -> CallId {
        let operation = operation.into();
        self.calls += 1;
        let call = CallId(self.calls);
        self.with(|api, view| api.handle_call(view, call, credentials, operation));
        call
    }

    fn response(&mut self, call: CallId) -> Option<Result<Outcome, ApiError>> {
        let at = self.responses.iter().position(|(other, _)| *other == call)?;
        self.responses.remove(at).map(|(_, result)| result)
    }

    fn call(
        &mut self,
        credentials: &Credentials,
        op: impl Into<Operation>,
    ) -> Result<Outcome, ApiError> {
        let call = self.begin(credentials, op);
        self.response(call).expect("this call is answered at once")
    }

    /// Calls the API with the credentials of the local socket, and converts the response to JSON.
    /// The test fails if the call fails.
    fn ok(&mut self, operation: impl Into<Operation>) -> serde_json::Value {
        json(self.call(&Credentials::Local, operation))
    }

    fn error(&mut self, credentials: &Credentials, operation: impl Into<Operation>) -> ApiError {
        self.call(credentials, operation).expect_err("this call is refused")
    }

    /// Asserts that a call fails with an error that contains `text`.
    #[track_caller]
    fn refuses(&mut self, operation: impl Into<Operation>, text: &str) {
        let error = self.error(&Credentials::Local, operation).to_string();
        assert!(error.contains(text), "{error}");
    }

    fn login(&mut self, email: &str, password: &str) -> Result<Credentials, ApiError> {
        self.login_from(&Credentials::Anonymous, email, password)
    }

    fn login_from(
        &mut self,
        from: &Credentials,
        email: &str,
        password: &str,
    ) -> Result<Credentials, ApiError> {
        let password = Secret::new(password.into());
        let login = ops::Login { email: email.into(), password };
        let outcome = self.call(from, login)?;
        let Outcome::Login(login) = outcome else { panic!("{outcome:?}") };
        Ok(Credentials::Bearer(Secret::new(login.jwt)))
    }

    /// Creates a user with the given rights in tenant `home`, and logs the user in.
    fn user(&mut self, email: &str, rights: wire::UserTenant) -> Credentials {
        let user = wire::User { email: email.into(), is_active: true, ..wire::User::default() };
        let tenants = vec![wire::UserTenant { tenant_id: "home".into(), ..rights }];
        let new = wire::NewUser { user, password: "long enough".into(), tenants };
        self.ok(ops::CreateUser(new));
        self.login(email, "long enough").unwrap()
    }

    /// Creates an application `app` and the device profiles `otaa` and `abp`, all in tenant `home`.
    fn network(&mut self) {
        self.ok(ops::CreateApplication(wire::Application {
            name: "app".into(),
            ..wire::Application::default()
        }));
        for (name, supports_otaa) in [("otaa", true), ("abp", false)] {
            self.ok(ops::CreateDeviceProfile(Box::new(wire::DeviceProfile {
                name: name.into(),
                tenant_id: "home".into(),
                supports_otaa,
                ..wire::DeviceProfile::default()
            })));
        }
    }

    fn device(&mut self, dev_eui: &str, profile: &str) {
        self.ok(ops::CreateDevice(wire::Device {
            dev_eui: dev_eui.into(),
            name: format!("device {dev_eui}"),
            application_id: "app".into(),
            device_profile_id: profile.into(),
            ..wire::Device::default()
        }));
    }
}

fn json(result: Result<Outcome, ApiError>) -> serde_json::Value {
    serde_json::to_value(result.expect("this call succeeds")).unwrap()
}

/// Reads a type of the API from `base`, with the fields of `changes` in place of its own.
fn merged<T: serde::de::DeserializeOwned>(
    mut base: serde_json::Value,
    changes: serde_json::Value,
) -> T {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    serde_json::from_value(base).unwrap()
}

fn all() -> ListQuery {
    ListQuery { limit: 100, ..ListQuery::default() }
}
