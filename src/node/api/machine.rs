//! The state of a node's API: open calls, running password checks, logouts and waiting readers.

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

/// Maximum number of calls that wait for the log at the same time.
const WORKS_MAX: usize = 4_096;

/// Settings of the API, from the configuration.
#[derive(Clone, Debug, Default)]
pub struct ApiSettings {
    /// The region, like `EU868`, for new device profiles that name no region. If no region is
    /// configured, each device profile must name its region.
    pub region: String,
    /// The uplink channels for new device profiles that name no channels, in regions with a fixed
    /// channel plan.
    pub channels: Option<ChannelSet>,
    /// The NetID for which the API generates device addresses.
    pub net_id: NetId,
    /// The port of the MQTT broker, which the API shows together with a new MQTT account.
    pub mqtt_port: u16,
}

/// The data that the API reads to answer a call.
pub struct View<'a> {
    /// The present time.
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

/// A call that proposes several commands to the log, one after the other.
#[derive(Debug)]
struct Work {
    call: CallId,
    rest: VecDeque<Command>,
    outcome: Outcome,
    done: usize,
}

/// A call whose password is being checked or hashed.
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
    /// The last request of an operator: `true` to drain the node, `false` to let it serve again.
    drain_asked: Option<bool>,
    queries: Vec<(CallId, Query)>,
}

impl core::fmt::Debug for Api {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Api({} works, {} slow)", self.works.len(), self.slow.len())
    }
}

impl Api {
    /// Creates an API without calls.
    ///
    /// * `seed`: random bytes from the system, from which the API generates identifiers, salts,
    ///   tokens and nonces.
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

    /// Returns the next piece of work for the host.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns whether an operator has asked the node to drain (`true`) or to serve again
    /// (`false`). Each request is reported only once.
    pub fn take_drain(&mut self) -> Option<bool> {
        self.drain_asked.take()
    }

    /// Returns the new calls that the MQTT broker must answer.
    pub fn take_queries(&mut self) -> Vec<(CallId, Query)> {
        core::mem::take(&mut self.queries)
    }

    /// Returns whether an API call waits until the log has decided its commands.
    pub fn is_writing(&self) -> bool {
        !self.works.is_empty()
    }

    /// Handles a call of the API. The API answers the call with an [`Effect::Reply`], now or later.
    /// The host itself answers calls that cause an [`Effect::Look`] or [`Effect::Cluster`].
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
            // The login fails, but the node hashes the password anyway. A quick refusal would
            // reveal that the user does not exist.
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
        // After the loss of the majority, a node cannot finish its start, but it still has its
        // data.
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
            // These calls work even during the start. The answer to `GetCluster` explains why the
            // start takes long. If the cluster has lost its majority, the start never ends. The
            // node can then still write a backup or recover.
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

    /// Forgets a call whose caller has disconnected.
    pub fn handle_call_dropped(&mut self, call: CallId) {
        self.feeds.forget(call);
        self.members.forget(call);
    }

    /// Handles the reply of the log to a proposal.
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

    /// Handles the failure of a proposal that got no reply from the log.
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
    /// * Returns false if the API has not requested the password check.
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

    /// Handles the hash of a password, which the host has computed.
    ///
    /// * Returns false if the API has not requested the hash.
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

    /// Handles a part of the event log that the host has read for a reader.
    pub fn handle_events_scanned(&mut self, view: &View<'_>, token: Token, scan: Scan) {
        if let Some(wait) = self.feeds.take_reading(token)
            && let Some(reader) = self.feeds.scanned(view, scan, &mut self.effects)
        {
            self.read(view, reader, wait);
        }
    }

    /// Records which rows of the event log are not on this node's disk.
    pub(crate) fn handle_lacking(&mut self, view: &View<'_>, lacking: Lacking) {
        for reader in self.feeds.set_lacking(lacking) {
            self.read(view, reader, true);
        }
    }

    /// Lets the waiting readers read the event log again after a snapshot has replaced the state.
    pub fn handle_restored(&mut self, view: &View<'_>) {
        for reader in self.feeds.take_waiting() {
            self.read(view, reader, true);
        }
    }

    /// Passes a new row of the event log to the readers that wait for it.
    pub fn handle_row(&mut self, row: &EventRow) {
        self.feeds.row(row, &mut self.effects);
    }

    /// Adds a line to the live view.
    pub fn handle_watch(&mut self, view: &View<'_>, line: &WatchLine) {
        self.feeds.line(view, line.into(), &mut self.effects);
    }

    /// Passes an event about a member of the cluster to the readers that wait for it.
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

    /// Makes the login token that a caller gets if the password is right.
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

/// Converts a refusal by the log to an error of the API.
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
