//! The state machine behind a node's API. It tracks in-flight calls, pending password checks,
//! logged-out tokens and clients that are waiting for events.

use std::collections::{BTreeMap, VecDeque};

use clock::Now;
use lorawan::NetId;
use mac::ChannelSet;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use sabotage::Bug;
use store::model::PasswordHash;
use store::{Command, EventRow, Proposal, Refusal, Reply, RequestId, State};

use super::desk::{Answer, Desk, LoginCheck, WithHash};
use super::error::{ApiError, Unavailable};
use super::feed::{Feeds, Reader};
use super::guesses::{Attempt, Guesses, Source};
use super::login::{LOGIN_LASTS, Login, Logins};
use super::member_feed::MemberFeed;
use super::operation::{Credentials, Operation, Outcome};
use super::question::{Question, answer_at};
use super::scan::Scan;
use super::view::NodeView;
use super::who::identify;
use super::wire::{Empty, Health, LoginToken, MemberEvent, NodeState};
use crate::broker::Query;
use crate::effect::{Effect, Secret};
use crate::input::{CallId, ProposalError, Token};
use crate::lacking::Lacking;
use crate::vault::Vault;
use crate::watch::WatchLine;

/// Maximum number of API calls that can be waiting for a Raft commit at the same time.
const WORKS_MAX: usize = 4_096;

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
}

/// The data that the API reads to answer a call.
pub struct View<'a> {
    /// The current time.
    pub now: Now,
    /// The replicated state of the cluster.
    pub state: &'a State,
    /// The vault, which encrypts and decrypts keys.
    pub vault: &'a Vault,
    /// The node's local state, which is not replicated.
    pub node: &'a dyn NodeView,
}

impl core::fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "View({:?})", self.now)
    }
}

/// An API call that proposes a sequence of commands to the Raft log, one at a time.
#[derive(Debug)]
struct Work {
    call: CallId,
    rest: VecDeque<Command>,
    outcome: Outcome,
    done: usize,
}

/// An API call that is waiting for a password to be verified or hashed.
enum Slow {
    Login { call: CallId, attempt: Attempt, token: LoginToken },
    NoSuchUser { call: CallId, attempt: Attempt },
    Hash { call: CallId, then: WithHash, outcome: Outcome },
}

/// The API of one node.
pub struct Api {
    settings: ApiSettings,
    rng: ChaCha20Rng,
    logins: Logins,
    guesses: Guesses,
    works: BTreeMap<RequestId, Work>,
    slow: BTreeMap<Token, Slow>,
    feeds: Feeds,
    members: MemberFeed,
    effects: VecDeque<Effect>,
    next_token: u64,
    /// The operator's most recent drain request: `true` to drain the node, `false` to put it back
    /// into service.
    drain_asked: Option<bool>,
    queries: Vec<(CallId, Query)>,
}

impl core::fmt::Debug for Api {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Api({} works, {} slow)", self.works.len(), self.slow.len())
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
            logins: Logins::default(),
            guesses: Guesses::default(),
            works: BTreeMap::new(),
            slow: BTreeMap::new(),
            feeds: Feeds::default(),
            members: MemberFeed::default(),
            effects: VecDeque::new(),
            next_token: 0,
            drain_asked: None,
            queries: Vec::new(),
        }
    }

    /// Returns the next effect for the I/O layer to perform.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Takes the operator's pending drain request, if any: `true` to drain the node, `false` to put
    /// it back into service. Later calls return `None` until the operator makes a new request.
    pub fn take_drain(&mut self) -> Option<bool> {
        self.drain_asked.take()
    }

    /// Removes and returns the pending API calls that the MQTT broker must answer.
    pub fn take_queries(&mut self) -> Vec<(CallId, Query)> {
        core::mem::take(&mut self.queries)
    }

    /// Returns whether any API call is waiting for a Raft commit.
    pub fn is_writing(&self) -> bool {
        !self.works.is_empty()
    }

    /// Handles an API call. The response is normally emitted as an [`Effect::Reply`], either
    /// immediately or later. Slow queries and cluster operations are passed to the I/O layer, which
    /// responds to the client directly (see [`Effect::Look`] and [`Effect::Cluster`]).
    pub fn handle_call(
        &mut self,
        view: &View<'_>,
        call: CallId,
        credentials: &Credentials,
        operation: Operation,
    ) {
        let attempt = Attempt::new(credentials, operation.login_name());
        let from = attempt.from;
        match self.answer(view, credentials, &attempt, operation) {
            Err(error) => self.reply(call, Err(error)),
            Ok(Answer::Now(outcome)) => self.reply(call, Ok(outcome)),
            Ok(Answer::Look(question)) => self.effects.push_back(Effect::Look { call, question }),
            Ok(Answer::Propose { commands, outcome }) => self.begin(call, commands, outcome),
            Ok(Answer::Hash { password, then, outcome }) => {
                let salt = self.draw();
                let slow = Slow::Hash { call, then, outcome };
                self.slow(call, None, slow, |token| Effect::HashPassword { token, password, salt });
            }
            Ok(Answer::CheckPassword { password, phc, check }) => {
                let token = self.login_token(view, &check);
                let slow = Slow::Login { call, attempt, token };
                self.slow(call, from, slow, |token| Effect::CheckPassword { token, password, phc });
            }
            // The login fails, but the node hashes the password anyway before it rejects the login.
            // A fast rejection would reveal whether the user exists.
            Ok(Answer::NoSuchUser { password }) => {
                let salt = self.draw();
                let slow = Slow::NoSuchUser { call, attempt };
                self.slow(call, from, slow, |token| Effect::HashPassword { token, password, salt });
            }
            Ok(Answer::Welcome(check)) => {
                let token = self.login_token(view, &check);
                self.reply(call, Ok(Outcome::Login(token)));
            }
            Ok(Answer::Logout(hash, ends)) => {
                self.logins.end(hash, ends, view.now.wall);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Ok(Answer::Line(line)) => {
                self.feeds.line(view, line, &mut self.effects);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Ok(Answer::Drain) => {
                self.drain_asked = Some(true);
                self.effects.push_back(Effect::HandOver);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Ok(Answer::EndDrain) => {
                self.drain_asked = Some(false);
                self.reply(call, Ok(Outcome::Empty(Empty {})));
            }
            Ok(Answer::Broker(query)) => self.queries.push((call, query)),
            Ok(Answer::Host(ask)) => self.effects.push_back(Effect::Cluster { call, ask }),
            Ok(Answer::Read { mut reader, wait }) => {
                reader.call = call;
                self.read(view, reader, wait);
            }
            Ok(Answer::Watch { watcher, wait }) => {
                self.feeds.watch(view, call, watcher, wait, &mut self.effects);
            }
            Ok(Answer::WatchMembers { after, wait }) => {
                self.members.watch(call, after, wait, &mut self.effects);
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "all others need an identified caller")]
    fn answer(
        &mut self,
        view: &View<'_>,
        credentials: &Credentials,
        attempt: &Attempt,
        operation: Operation,
    ) -> Result<Answer, ApiError> {
        let state = view.node.state();
        // A booting node cannot become ready until the cluster has a quorum. A node that is not
        // ready still serves reads if the client explicitly accepts local, possibly stale data.
        let (operation, is_local) = match operation {
            Operation::Locally(operation) => (*operation, view.state.cluster().is_some()),
            operation => (operation, false),
        };
        match operation {
            Operation::GetHealth => {
                let ready = state == NodeState::Ready;
                let health = Health { ready, state, ..Health::default() };
                return Ok(Answer::Now(Outcome::Health(health)));
            }
            Operation::GetMetrics => {
                return Ok(Answer::Now(Outcome::Metrics(view.node.metrics())));
            }
            // These calls work even while the node is booting. The `GetCluster` response explains
            // why the node is slow to become ready. If the cluster has lost its quorum, a booting
            // node never becomes ready. Backup and recovery must therefore work on a node that is
            // stuck booting.
            Operation::GetCluster
            | Operation::GetDiscovery
            | Operation::RecoverCluster { .. }
            | Operation::BackUp { .. } => {}
            _ if state == NodeState::Starting && !is_local => {
                return Err(ApiError::Unavailable(Unavailable::Starting));
            }
            _ if state == NodeState::Stopping => {
                return Err(ApiError::Unavailable(Unavailable::Stopping));
            }
            Operation::Login { email, password } => {
                let wait = self.guesses.must_wait(attempt, view.now.instant);
                return super::ops_session::login(view, wait, &email, password);
            }
            _ => {}
        }
        let who = identify(credentials, view.state, view.vault, &self.logins, view.now)?;
        let who = who.ok_or_else(|| {
            ApiError::Unauthenticated("log in first, or give a token: Authorization: Bearer".into())
        })?;
        if operation.is_list() {
            let (settings, seed) = (self.settings.clone(), self.draw());
            let question = Question::new(view, who, operation, settings, seed);
            return Ok(Answer::Look(Box::new(question)));
        }
        let mut desk = Desk { view, who: &who, rng: &mut self.rng, settings: &self.settings };
        answer_at(&mut desk, operation)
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
        let Some(mut work) = self.works.remove(&request) else {
            return false;
        };
        if let Reply::Refused(refusal) = reply {
            let error = refused(refusal, work.done);
            self.reply(work.call, Err(error));
            return true;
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
        let Some(work) = self.works.remove(&request) else {
            return false;
        };
        self.reply(
            work.call,
            Err(match why {
                ProposalError::NoQuorum => ApiError::Unavailable(Unavailable::NoQuorum),
                ProposalError::DiskFull => ApiError::Unavailable(Unavailable::DiskFull),
                ProposalError::TooLarge => {
                    ApiError::invalid("request", "this is too large for one entry of the log")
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
        self.effects.extend(self.guesses.checked(token));
        match self.slow.remove(&token) {
            Some(Slow::Login { call, token, .. }) if fits => {
                self.reply(call, Ok(Outcome::Login(token)));
            }
            Some(Slow::Login { call, attempt, .. }) => self.refuse_login(now, call, attempt),
            Some(Slow::NoSuchUser { .. } | Slow::Hash { .. }) | None => return false,
        }
        true
    }

    /// Handles a password hash that the I/O layer has finished computing.
    ///
    /// * Returns `false` if `token` does not belong to a pending request to hash a password.
    pub fn handle_password_hashed(&mut self, now: Now, token: Token, phc: String) -> bool {
        self.effects.extend(self.guesses.checked(token));
        match self.slow.remove(&token) {
            Some(Slow::Hash { call, then, outcome }) => {
                self.begin(call, then(PasswordHash::Phc(phc)), outcome);
            }
            Some(Slow::NoSuchUser { call, attempt }) => self.refuse_login(now, call, attempt),
            Some(Slow::Login { .. }) | None => return false,
        }
        true
    }

    /// Handles a batch of event log rows that the I/O layer has read for an API client.
    pub fn handle_events_scanned(&mut self, view: &View<'_>, token: Token, scan: Scan) {
        if let Some(wait) = self.feeds.take_reading(token)
            && let Some(reader) = self.feeds.scanned(view, scan, &mut self.effects)
        {
            self.read(view, reader, wait);
        }
    }

    /// Records which event log rows are missing from this node's disk.
    pub(crate) fn handle_lacking(&mut self, view: &View<'_>, lacking: Lacking) {
        for reader in self.feeds.set_lacking(lacking) {
            self.read(view, reader, true);
        }
    }

    /// Retries all pending reads of the event log after a snapshot has replaced the replicated
    /// state.
    pub fn handle_restored(&mut self, view: &View<'_>) {
        for reader in self.feeds.take_waiting() {
            self.read(view, reader, true);
        }
    }

    /// Delivers a new event log row to the API clients that are waiting for it.
    pub fn handle_row(&mut self, row: &EventRow) {
        self.feeds.row(row, &mut self.effects);
    }

    /// Adds an entry to the live view, the activity feed that `tern watch` displays.
    pub fn handle_watch(&mut self, view: &View<'_>, line: &WatchLine) {
        self.feeds.line(view, line.into(), &mut self.effects);
    }

    /// Delivers a cluster membership event to the API clients that are waiting for it.
    pub(crate) fn handle_member_event(&mut self, event: MemberEvent) {
        self.members.add(event, &mut self.effects);
    }

    fn read(&mut self, view: &View<'_>, reader: Reader, wait: bool) {
        let token = self.token();
        self.feeds.read(view, token, reader, wait, &mut self.effects);
    }

    fn begin(&mut self, call: CallId, commands: Vec<Command>, outcome: Outcome) {
        if self.works.len() >= WORKS_MAX {
            let text = format!("{WORKS_MAX} calls wait for the log already: try again later");
            return self.reply(call, Err(ApiError::ResourceExhausted(text)));
        }
        if sabotage::planted(Bug::AnswerBeforeCommit)
            && let Some(Command::Enqueue { .. }) = commands.last()
        {
            self.reply(call, Ok(outcome.clone()));
        }
        self.advance(Work { call, rest: commands.into(), outcome, done: 0 });
    }

    fn advance(&mut self, mut work: Work) {
        let Some(command) = work.rest.pop_front() else {
            return self.reply(work.call, Ok(work.outcome));
        };
        let request = RequestId(self.draw());
        self.works.insert(request, work);
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
    }

    fn slow(
        &mut self,
        call: CallId,
        from: Source,
        slow: Slow,
        effect: impl FnOnce(Token) -> Effect,
    ) {
        let token = self.token();
        match self.guesses.check(token, from, effect(token)) {
            Ok(work) => {
                self.slow.insert(token, slow);
                self.effects.extend(work);
            }
            Err(error) => self.reply(call, Err(error)),
        }
    }

    /// Creates the login token that the client will receive if the password is correct.
    fn login_token(&mut self, view: &View<'_>, check: &LoginCheck) -> LoginToken {
        let ends = view.now.wall.saturating_add(LOGIN_LASTS);
        let login = Login { user: check.user, generation: check.generation, ends };
        let jwt = login.token(view.vault, self.draw());
        LoginToken { jwt, expires_at: Some(ends) }
    }

    fn refuse_login(&mut self, now: Now, call: CallId, attempt: Attempt) {
        self.guesses.failed(attempt, now.instant);
        let text = "wrong name or password".to_owned();
        self.reply(call, Err(ApiError::Unauthenticated(text)));
    }

    fn reply(&mut self, call: CallId, result: Result<Outcome, ApiError>) {
        self.effects.push_back(Effect::Reply { call, result });
    }

    fn token(&mut self) -> Token {
        let token = Token::Api(self.next_token);
        self.next_token += 1;
        token
    }

    fn draw<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }
}

/// Converts the replicated state machine's rejection of a command into an API error.
fn refused(refusal: &Refusal, done: usize) -> ApiError {
    let mut text = refusal.to_string();
    if done > 0 {
        text = format!("{text} (steps of this call that are done already: {done})");
    }
    match refusal {
        Refusal::NotFound(_) => ApiError::NotFound(text),
        Refusal::AlreadyExists(_) => ApiError::AlreadyExists(text),
        Refusal::InUse(_) | Refusal::Fenced => ApiError::Conflict(text),
        Refusal::LimitReached(_) => ApiError::ResourceExhausted(text),
        Refusal::Invalid(_) => ApiError::invalid("request", text),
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
