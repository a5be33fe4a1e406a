//! The state machine behind a node's API. It tracks in-flight calls, pending password checks,
//! logged-out tokens and clients that are waiting for events.

use std::collections::{BTreeMap, VecDeque};

use clock::Now;
use lorawan::NetId;
use mac::ChannelSet;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use sabotage::Bug;
use secrets::{Secret, Vault};
use store::model::PasswordHash;
use store::{
    Command, EventRecord, MissingEvents, Proposal, ProposalError, Reply, RequestId, State,
};

use super::action::{Action, Task, WithHash, WithReport};
use super::auth::{Principal, identify};
use super::call::Credentials;
use super::context::{RequestContext, unfinished_upgrade};
use super::endpoint::{Access, Kind};
use super::error::{ApiError, Unavailable, refused};
use super::feed::{EventReader, Feeds};
use super::gather::{Question, Selection, Slice, TenantScope};
use super::list_query::{ListRequest, execute};
use super::login::{LOGIN_LIFETIME, Login, RevokedLogins};
use super::login_throttle::{ClientIp, LoginAttempt, LoginLimiter};
use super::member_feed::MemberFeed;
use super::ops::{self, Operation, Outcome};
use super::password_check::{self, LoginCheck, LoginStep};
use super::scan::Scan;
use super::view::NodeView;
use super::wire::{Empty, LoginToken, MemberEvent, NodeState, WatchItem};
use crate::effect::{CallId, Effect, Query, Token};
use crate::watch::WatchLine;

/// Maximum number of API calls that can be waiting for a Raft commit at the same time.
const WRITES_MAX: usize = 4_096;

/// Settings of the API, from the configuration.
#[derive(Clone, Debug, Default)]
pub struct ApiSettings {
    /// The default region, such as `EU868`, for new device profiles that do not specify one. If no
    /// default region is configured, each device profile must specify its own.
    pub region: String,
    /// The default uplink channels for new device profiles. The default applies only in regions
    /// with a fixed channel plan.
    pub channels: Option<ChannelSet>,
    /// The NetID for which the API generates device addresses.
    pub net_id: NetId,
    /// The MQTT broker's port, which the API includes in its response when it creates an MQTT
    /// account.
    pub mqtt_port: u16,
    /// How Basics Stations reach this node.
    pub stations: gateway::station::StationSettings,
}

/// The data that the API reads to answer a call.
pub struct ApiView<'a> {
    /// The current time.
    pub now: Now,
    /// The replicated state of the cluster.
    pub state: &'a State,
    /// The vault, which encrypts and decrypts keys.
    pub vault: &'a Vault,
    /// The node's local state, which is not replicated.
    pub node: &'a dyn NodeView,
}

impl core::fmt::Debug for ApiView<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "ApiView({:?})", self.now)
    }
}

/// An API call that proposes a sequence of commands to the Raft log, one at a time.
#[derive(Debug)]
struct PendingWrite {
    call: CallId,
    rest: VecDeque<Command>,
    outcome: Outcome,
    done: usize,
}

/// An API call that is waiting for a password to be verified or hashed.
enum PasswordJob {
    Login { call: CallId, attempt: LoginAttempt, token: LoginToken },
    NoSuchUser { call: CallId, attempt: LoginAttempt },
    Hash { call: CallId, then: WithHash, outcome: Outcome },
}

/// The API of one node.
pub struct Api {
    settings: ApiSettings,
    rng: ChaCha20Rng,
    logins: RevokedLogins,
    limiter: LoginLimiter,
    writes: BTreeMap<RequestId, PendingWrite>,
    password_jobs: BTreeMap<Token, PasswordJob>,
    /// The calls that wait for a script. The queues of those who run it bound their number.
    scripts: BTreeMap<Token, (CallId, WithReport<Outcome>)>,
    feeds: Feeds,
    members: MemberFeed,
    effects: VecDeque<Effect>,
    next_token: u64,
    /// The operator's most recent drain request: `true` to drain the node, `false` to put it back
    /// into service.
    drain_request: Option<bool>,
    queries: Vec<(CallId, Query)>,
    questions: Vec<(CallId, Question)>,
}

impl core::fmt::Debug for Api {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Api({} works, {} slow)", self.writes.len(), self.password_jobs.len())
    }
}

impl Api {
    /// Creates the API state machine, with no requests in flight.
    ///
    /// * `seed`: random bytes from the operating system. The API derives all its random
    ///   identifiers, salts, tokens and nonces from this seed.
    pub fn new(settings: ApiSettings, seed: [u8; 32]) -> Self {
        Self {
            settings,
            rng: ChaCha20Rng::from_seed(seed),
            logins: RevokedLogins::default(),
            limiter: LoginLimiter::default(),
            writes: BTreeMap::new(),
            password_jobs: BTreeMap::new(),
            scripts: BTreeMap::new(),
            feeds: Feeds::default(),
            members: MemberFeed::default(),
            effects: VecDeque::new(),
            next_token: 0,
            drain_request: None,
            queries: Vec::new(),
            questions: Vec::new(),
        }
    }

    /// Returns the next effect for the I/O layer to perform.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Takes the operator's pending drain request, if any: `true` to drain the node, `false` to put
    /// it back into service. Later calls return `None` until the operator makes a new request.
    pub fn take_drain(&mut self) -> Option<bool> {
        self.drain_request.take()
    }

    /// Removes and returns the pending API calls that the MQTT broker must answer.
    pub fn take_queries(&mut self) -> Vec<(CallId, Query)> {
        core::mem::take(&mut self.queries)
    }

    /// Removes and returns the pending API calls that all nodes must answer together.
    pub fn take_questions(&mut self) -> Vec<(CallId, Question)> {
        core::mem::take(&mut self.questions)
    }

    /// Returns lines of this node's live view. `own` is the node's raft id and boot.
    pub fn select_lines(
        &self,
        state: &State,
        own: (u64, u64),
        scope: &TenantScope,
        selection: &Selection,
    ) -> Slice<WatchItem> {
        self.feeds.select_lines(state, own, scope, selection)
    }

    /// Returns whether any API call is waiting for a Raft commit.
    pub fn is_writing(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Handles an API call. The response is normally emitted as an [`Effect::Reply`], either
    /// immediately or later. Slow queries and cluster operations are passed to the I/O layer, which
    /// responds to the client directly (see [`Effect::RunList`] and [`Effect::Cluster`]).
    pub fn handle_call(
        &mut self,
        view: &ApiView<'_>,
        call: CallId,
        credentials: &Credentials,
        operation: Operation,
    ) {
        let action = self.perform(view, credentials, operation);
        match action.and_then(|action| check_level(view, action)) {
            Err(error) => self.reply(call, Err(error)),
            Ok(Action::Respond(outcome)) => self.reply(call, Ok(outcome)),
            Ok(Action::Propose { commands, outcome }) => self.begin(call, commands, outcome),
            Ok(Action::Hash { password, then, outcome }) => {
                let salt = self.random_bytes();
                let slow = PasswordJob::Hash { call, then, outcome };
                self.password_jobs(call, None, slow, |token| Effect::HashPassword {
                    token,
                    password,
                    salt,
                });
            }
            Ok(Action::Defer(task)) => self.start(view, call, credentials, task),
            Ok(Action::Script { job, then }) => {
                let token = self.token();
                self.scripts.insert(token, (call, then));
                self.effects.push_back(Effect::RunScript { token, job });
            }
        }
    }

    /// Call this with the answer to an [`Effect::RunScript`].
    pub fn handle_script_ran(&mut self, token: Token, report: codec::Report) {
        let Some((call, then)) = self.scripts.remove(&token) else { return };
        match then(report) {
            Ok((commands, outcome)) => self.begin(call, commands, outcome),
            Err(error) => self.reply(call, Err(error)),
        }
    }

    fn start(&mut self, view: &ApiView<'_>, call: CallId, credentials: &Credentials, task: Task) {
        match task {
            Task::List(request) => self.effects.push_back(Effect::RunList { call, request }),
            Task::History(step) => self.effects.push_back(Effect::HistoryCall { call, step }),
            Task::Login(login) => self.log_in(view, call, credentials, login),
            Task::Logout(hash, ends) => {
                self.logins.end(hash, ends, view.now.wall);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Task::Report(line) => {
                self.feeds.line(view, line, &mut self.effects);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Task::Drain => {
                self.drain_request = Some(true);
                self.effects.push_back(Effect::TransferLeadership);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Task::EndDrain => {
                self.drain_request = Some(false);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Task::Gather(question) => self.questions.push((call, *question)),
            Task::Broker(query) => self.queries.push((call, query)),
            Task::Host(request) => self.effects.push_back(Effect::Cluster { call, request }),
            Task::Read { mut reader, wait } => {
                reader.call = call;
                self.read(view, reader, wait);
            }
            Task::Watch { watcher, wait } => {
                self.feeds.watch(view, call, watcher, wait, &mut self.effects);
            }
            Task::WatchMembers { after, wait } => {
                self.members.watch(call, after, wait, &mut self.effects);
            }
        }
    }

    fn log_in(
        &mut self,
        view: &ApiView<'_>,
        call: CallId,
        credentials: &Credentials,
        login: ops::Login,
    ) {
        let attempt = LoginAttempt::new(credentials, &login.email);
        let from = attempt.from;
        let wait = self.limiter.must_wait(&attempt, view.now.instant);
        match password_check::login(view, wait, &login.email, login.password) {
            Err(error) => self.reply(call, Err(error)),
            Ok(LoginStep::CheckPassword { password, phc, check }) => {
                let token = self.login_token(view, &check);
                let slow = PasswordJob::Login { call, attempt, token };
                self.password_jobs(call, from, slow, |token| Effect::CheckPassword {
                    token,
                    password,
                    phc,
                });
            }
            // The login fails, but the node hashes the password anyway before it rejects the login.
            // A fast rejection would reveal whether the user exists.
            Ok(LoginStep::NoSuchUser { password }) => {
                let salt = self.random_bytes();
                let slow = PasswordJob::NoSuchUser { call, attempt };
                self.password_jobs(call, from, slow, |token| Effect::HashPassword {
                    token,
                    password,
                    salt,
                });
            }
            Ok(LoginStep::AcceptLogin(check)) => {
                let token = self.login_token(view, &check);
                self.reply(call, Ok(Outcome::Login(token)));
            }
        }
    }

    fn perform(
        &mut self,
        view: &ApiView<'_>,
        credentials: &Credentials,
        operation: Operation,
    ) -> Result<Action<Outcome>, ApiError> {
        let state = view.node.state();
        // A booting node cannot become ready until the cluster has a quorum. A node that is not
        // ready still serves reads if the client explicitly accepts local, possibly stale data.
        let (operation, is_local) = if let Operation::Locally(operation) = operation {
            (*operation, view.state.cluster().is_some())
        } else {
            (operation, false)
        };
        let kind = operation.kind();
        if kind != Kind::AlwaysLocal && state == NodeState::Starting && !is_local {
            return Err(ApiError::Unavailable(Unavailable::Starting));
        }
        if kind != Kind::AlwaysLocal && state == NodeState::Stopping {
            return Err(ApiError::Unavailable(Unavailable::Stopping));
        }
        if operation.access() == Access::Public {
            let (caller, rng, settings) = (&Principal::default(), &mut self.rng, &self.settings);
            return operation.handle(&mut RequestContext { view, caller, rng, settings });
        }
        let caller = identify(credentials, view.state, view.vault, &self.logins, view.now)?;
        let caller = caller.ok_or_else(|| {
            ApiError::Unauthenticated("log in first, or give a token: Authorization: Bearer".into())
        })?;
        if kind.is_list() {
            let (settings, seed) = (self.settings.clone(), self.random_bytes());
            let request = ListRequest::new(view, caller, operation, settings, seed);
            return Ok(Action::Defer(Task::List(Box::new(request))));
        }
        let mut context =
            RequestContext { view, caller: &caller, rng: &mut self.rng, settings: &self.settings };
        execute(&mut context, operation)
    }

    /// Discards a pending call after its client has disconnected.
    pub fn handle_call_dropped(&mut self, call: CallId) {
        self.feeds.forget(call);
        self.members.forget(call);
    }

    /// Handles the replicated state machine's reply to a proposal.
    ///
    /// * Returns whether the proposal came from the API.
    pub fn handle_reply(&mut self, request: RequestId, reply: &Reply) -> bool {
        let Some(mut work) = self.writes.remove(&request) else {
            return false;
        };
        if let Reply::Refused(refusal) = reply {
            let error = refused(refusal, work.done);
            self.reply(work.call, Err(error));
            return true;
        }
        if let (Reply::FCnt(f_cnt), Outcome::MulticastEnqueued(item)) = (reply, &mut work.outcome) {
            item.f_cnt = *f_cnt;
        }
        work.done += 1;
        self.advance(work);
        true
    }

    /// Handles a failed proposal: no reply will come from the replicated state machine, for example
    /// because the cluster has no quorum.
    ///
    /// * Returns whether the proposal came from the API.
    pub fn handle_proposal_failed(&mut self, request: RequestId, why: ProposalError) -> bool {
        let Some(work) = self.writes.remove(&request) else {
            return false;
        };
        self.reply(
            work.call,
            Err(match why {
                ProposalError::NoQuorum => ApiError::Unavailable(Unavailable::NoQuorum),
                ProposalError::DiskFull => ApiError::Unavailable(Unavailable::DiskFull),
                ProposalError::TooLarge => {
                    ApiError::invalid("request", "this is too large for one entry of the Raft log")
                }
                ProposalError::Stopping => ApiError::Unavailable(Unavailable::Stopping),
                ProposalError::Unknown => ApiError::UnknownOutcome,
            }),
        );
        true
    }

    /// Handles the result of a password check.
    ///
    /// * Returns `false` if no API call is waiting for this password check.
    pub fn handle_password_checked(&mut self, now: Now, token: Token, fits: bool) -> bool {
        self.effects.extend(self.limiter.checked(token));
        match self.password_jobs.remove(&token) {
            Some(PasswordJob::Login { call, token, .. }) if fits => {
                self.reply(call, Ok(Outcome::Login(token)));
            }
            Some(PasswordJob::Login { call, attempt, .. }) => self.refuse_login(now, call, attempt),
            Some(PasswordJob::NoSuchUser { .. } | PasswordJob::Hash { .. }) | None => return false,
        }
        true
    }

    /// Handles a password hash that the I/O layer has finished computing.
    ///
    /// * Returns `false` if `token` does not belong to a pending request to hash a password.
    pub fn handle_password_hashed(&mut self, now: Now, token: Token, phc: String) -> bool {
        self.effects.extend(self.limiter.checked(token));
        match self.password_jobs.remove(&token) {
            Some(PasswordJob::Hash { call, then, outcome }) => {
                self.begin(call, then(PasswordHash::Phc(phc)), outcome);
            }
            Some(PasswordJob::NoSuchUser { call, attempt }) => {
                self.refuse_login(now, call, attempt)
            }
            Some(PasswordJob::Login { .. }) | None => return false,
        }
        true
    }

    /// Handles a batch of event records that the I/O layer has read for an API client.
    pub fn handle_events_scanned(&mut self, view: &ApiView<'_>, token: Token, scan: Scan) {
        if let Some(wait) = self.feeds.take_reading(token)
            && let Some(reader) = self.feeds.scanned(view, scan, &mut self.effects)
        {
            self.read(view, reader, wait);
        }
    }

    /// Records which event records are missing from this node's disk.
    pub fn handle_missing_events(&mut self, view: &ApiView<'_>, missing: MissingEvents) {
        for reader in self.feeds.set_missing_events(missing) {
            self.read(view, reader, true);
        }
    }

    /// Retries all pending reads of the event log after a snapshot has replaced the replicated
    /// state.
    pub fn handle_restored(&mut self, view: &ApiView<'_>) {
        for reader in self.feeds.take_waiting() {
            self.read(view, reader, true);
        }
    }

    /// Delivers a new event record to the API clients that are waiting for it.
    pub fn handle_event(&mut self, record: &EventRecord) {
        self.feeds.handle_event(record, &mut self.effects);
    }

    /// Adds an entry to the live view, the activity feed that `tern watch` displays.
    pub fn handle_watch(&mut self, view: &ApiView<'_>, line: &WatchLine) {
        self.feeds.line(view, line.into(), &mut self.effects);
    }

    /// Delivers a cluster membership event to the API clients that are waiting for it.
    pub fn handle_member_event(&mut self, event: MemberEvent) {
        self.members.add(event, &mut self.effects);
    }

    fn read(&mut self, view: &ApiView<'_>, reader: EventReader, wait: bool) {
        let token = self.token();
        self.feeds.read(view, token, reader, wait, &mut self.effects);
    }

    fn begin(&mut self, call: CallId, commands: Vec<Command>, outcome: Outcome) {
        if self.writes.len() >= WRITES_MAX {
            let text = format!("{WRITES_MAX} calls wait for a commit already: try again later");
            return self.reply(call, Err(ApiError::ResourceExhausted(text)));
        }
        if sabotage::planted(Bug::ResponseBeforeCommit)
            && let Some(Command::Enqueue { .. }) = commands.last()
        {
            self.reply(call, Ok(outcome.clone()));
        }
        self.advance(PendingWrite { call, rest: commands.into(), outcome, done: 0 });
    }

    fn advance(&mut self, mut work: PendingWrite) {
        let Some(command) = work.rest.pop_front() else {
            return self.reply(work.call, Ok(work.outcome));
        };
        let request = RequestId(self.random_bytes());
        self.writes.insert(request, work);
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
    }

    fn password_jobs(
        &mut self,
        call: CallId,
        from: ClientIp,
        slow: PasswordJob,
        effect: impl FnOnce(Token) -> Effect,
    ) {
        let token = self.token();
        match self.limiter.check(token, from, effect(token)) {
            Ok(work) => {
                self.password_jobs.insert(token, slow);
                self.effects.extend(work);
            }
            Err(error) => self.reply(call, Err(error)),
        }
    }

    /// Creates the login token that the client will receive if the password is correct.
    fn login_token(&mut self, view: &ApiView<'_>, check: &LoginCheck) -> LoginToken {
        let ends = view.now.wall.saturating_add(LOGIN_LIFETIME);
        let login = Login { user: check.user, generation: check.generation, ends };
        let jwt = login.token(view.vault, self.random_bytes());
        LoginToken { jwt, expires_at: Some(ends) }
    }

    fn refuse_login(&mut self, now: Now, call: CallId, attempt: LoginAttempt) {
        self.limiter.failed(attempt, now.instant);
        let text = "wrong name or password".to_owned();
        self.reply(call, Err(ApiError::Unauthenticated(text)));
    }

    fn reply(&mut self, call: CallId, result: Result<Outcome, ApiError>) {
        self.effects.push_back(Effect::Reply { call, result });
    }

    fn token(&mut self) -> Token {
        let token = Token(self.next_token);
        self.next_token += 1;
        token
    }

    fn random_bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }
}

/// Checks the length of a password that a user has chosen.
///
/// * Errors: the password has fewer than 8 or more than 128 characters.
pub(super) fn checked_password(password: String) -> Result<Secret, ApiError> {
    let length = password.chars().count();
    if !(8..=128).contains(&length) {
        return Err(ApiError::invalid("password", format!("8 to 128 characters, not {length}")));
    }
    Ok(Secret::new(password))
}

/// Refuses an action that would propose a command before all members can read it.
fn check_level(view: &ApiView<'_>, action: Action<Outcome>) -> Result<Action<Outcome>, ApiError> {
    if let Action::Propose { commands, .. } = &action
        && !commands.iter().all(|command| view.state.may_propose(command))
    {
        return Err(unfinished_upgrade());
    }
    Ok(action)
}
