//! Tests the API on a node without a host. The fixture commits what the node proposes.

use std::sync::Arc;

use backend::{BareBackend, BoxFuture};
use clock::{Duration, Instant, Now, WallTime};
use node::{BootstrapConfig, Config, Effect, Input, NetworkSettings, Node};
use secrets::{Secret, Vault};
use store::model::{PasswordHash, Tenant, User};
use store::{Entry, NodeId, Proposal, ProposalError, RequestId, State};

use super::wire::{self, ListQuery};
use super::*;

mod access;
mod audit;
mod channel_plans;
mod devices;
mod feeds;
mod fleet;
mod fuota;
mod history_queries;
mod import;
mod integrations;
mod lorawan_1_1;
mod multicast;
mod network_lists;
mod quotas;
mod rights;
mod roles;
mod rx_windows;
mod updates;

/// A call that has begun.
type Call = BoxFuture<'static, CallResult>;

/// A node with its API. Its clock advances only when a test sets it.
struct Fixture {
    api: Api,
    backend: Arc<BareBackend>,
    node: Node,
    /// A copy of the node's state.
    state: State,
    vault: Vault,
    index: u64,
    seconds: u64,
    /// If set, every proposal fails with this error.
    fail: Option<ProposalError>,
    /// If set, proposals wait here.
    held: Option<Vec<Proposal>>,
}

const ADMIN_PASSWORD: &str = "first password";

fn config(vault: Vault) -> Config {
    let admin = User {
        id: store::Id([0xAD; 16]),
        email: "admin".into(),
        note: String::new(),
        is_admin: true,
        is_active: true,
        password: PasswordHash::Sha256(auth::digest(ADMIN_PASSWORD.as_bytes())),
        generation: 0,
        auth: None,
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
    };
    let tenant = Tenant {
        id: store::Id([0x01; 16]),
        name: "home".into(),
        can_have_gateways: true,
        ..Tenant::default()
    };
    let node = NodeId(1);
    Config {
        node,
        vault,
        listeners: 1,
        mac: mac::MacConfig::new(node, lorawan::NetId::default()),
        broker: broker::BrokerConfig::new(node),
        network: NetworkSettings { region: "EU868".into(), mqtt_port: 1883, ..Default::default() },
        identity: store::NodeIdentity::default(),
        bootstrap: Some(BootstrapConfig {
            cluster_id: Some(store::Id([9; 16])),
            founders: Vec::new(),
            cluster_name: "test".into(),
            feature_level: store::limits::FEATURE_LEVEL,
            admin,
            tenant,
        }),
        info: wire::NodeInfo { data: "/data".into(), ..wire::NodeInfo::default() },
        ticktime: Duration::from_secs(10),
        rules: node::MemberSettings::default(),
        history: None,
    }
}

impl Fixture {
    fn new() -> Self {
        let mut world = Self::starting(BareBackend::default());
        world.find_quorum();
        world
    }

    /// Creates a node that has no cluster yet.
    fn starting(backend: BareBackend) -> Self {
        let (backend, vault) = (Arc::new(backend), Vault::new(1, &[3; 32]));
        Self {
            api: Api::new(backend.clone()),
            backend,
            node: Node::new(config(vault.clone()), 1, [7; 32]),
            state: State::new(),
            vault,
            index: 0,
            seconds: 1_000,
            fail: None,
            held: None,
        }
    }

    fn find_quorum(&mut self) {
        self.input(Input::Quorum { available: true, disk_full: false, leader: Some(1) });
    }

    fn now(&self) -> Now {
        Now {
            instant: Instant::from_secs(self.seconds),
            wall: WallTime::from_unix_secs(i64::try_from(self.seconds).unwrap()),
        }
    }

    fn input(&mut self, input: Input) {
        self.node.handle(self.now(), input);
        self.perform_effects();
    }

    fn apply(&mut self, proposal: Proposal) {
        self.index += 1;
        let now = self.now();
        let entry = Entry { wall: now.wall, elapsed_micros: 0, proposals: vec![proposal] };
        self.backend.store_events(self.node.apply(now, self.index, &entry).unwrap().events);
        self.state = self.node.state().clone();
    }

    fn perform_effects(&mut self) {
        while let Some(effect) = self.node.poll_effect() {
            let Effect::Propose(proposal) = effect else { continue };
            if let Some(why) = self.fail {
                let failed = Input::ProposalFailed { request: proposal.request, why };
                self.node.handle(self.now(), failed);
            } else if let Some(held) = &mut self.held {
                held.push(proposal);
            } else {
                self.apply(proposal);
            }
        }
    }

    /// Advances a call, and returns its response if it has ended.
    fn response(&mut self, call: &mut Call) -> Option<CallResult> {
        Arc::clone(&self.backend).drive(call, |job| {
            let now = self.now();
            job(&mut self.node, now);
            self.perform_effects();
        })
    }

    /// Begins a call, and returns it with the proposal for which it waits.
    fn begin_write(&mut self, operation: impl Into<Operation>) -> (Call, Proposal) {
        let mut call = self.api.call(Credentials::Local, operation.into());
        self.held = Some(Vec::new());
        assert!(self.response(&mut call).is_none());
        (call, self.held.take().unwrap().remove(0))
    }

    fn end_write(&mut self, mut call: Call, proposal: Proposal) -> CallResult {
        self.apply(proposal);
        self.perform_effects();
        self.response(&mut call).unwrap()
    }

    /// Lets two writes see the same state, and commits them in order. The second must lose.
    #[track_caller]
    fn race(&mut self, first: impl Into<Operation>, second: impl Into<Operation>) {
        let (winner, its_proposal) = self.begin_write(first);
        let (loser, late_proposal) = self.begin_write(second);
        self.end_write(winner, its_proposal).unwrap();
        let lost = self.end_write(loser, late_proposal);
        assert!(matches!(lost, Err(ApiError::Conflict(_))), "{lost:?}");
    }

    fn call(&mut self, credentials: &Credentials, operation: impl Into<Operation>) -> CallResult {
        let mut call = self.api.call(credentials.clone(), operation.into());
        self.response(&mut call).expect("this call is answered at once")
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
        let login = ops::Login { email: email.into(), password, code: Secret::new(String::new()) };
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

    fn hear_gateway(&mut self, id: &str) {
        use gateway::semtech::{Header, Version, encode_pull_data};
        let head = Header { version: Version::V2, token: 1, gateway: id.parse().unwrap() };
        let (from, bytes) = (([192, 0, 2, 1], 1_700).into(), encode_pull_data(head).into());
        self.input(Input::Datagram { listener: 0, from, bytes });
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
