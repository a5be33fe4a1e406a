//! Runs the Paxos message exchange that creates a new cluster from several nodes, and persists this
//! node's Paxos promises. The node writes each Paxos promise to disk before it sends the promise to
//! the proposer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant};
use cluster::bootstrap::{Bootstrap, BootstrapRecord, Config, Effect, Electorate, Hello, Message};
use cluster::identity::NodeKey;
use zeroize::Zeroizing;

use super::{BootstrapError, BootstrapMessage, Bootstrapped, Bootstrapper, RETRY_DELAY, random_id};
use crate::env::runtime::{AsyncRuntime as _, Runtime, Select3, detach};
use crate::membership::discovery::candidates::{CandidateLinks, is_open_cluster, is_tried};
use crate::membership::discovery::{DiscoveryHandle, Problem};
use crate::peer::link::{Expected, LinkState};
use crate::peer::message::{Hello as LinkHello, Notification};
use crate::storage::{Batch, Meta, Op};

/// How often a node checks its peer connections while it is waiting to create or join a cluster.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between log messages that explain why discovery has not found a cluster yet. At the
/// same interval, the node reconnects to any peers outside its Paxos group, to refresh its
/// information about them. Reconnecting triggers a new handshake, which reveals whether the peer
/// has joined a cluster in the meantime.
const REVIEW_EVERY: Duration = Duration::from_secs(5);

/// The last part of the warning message about a node that has a different cluster cookie.
const OTHER_COOKIE: &str = "has another cookie or another cluster.name: all nodes need the same";

enum Outcome {
    Decided(BootstrapRecord),
    Elsewhere(String),
}

/// The progress of a node that is using discovery to look for a cluster.
struct Search {
    /// The nodes that were connected when the links were last checked.
    present: BTreeSet<NodeKey>,
    /// The addresses to which this node has tried to connect.
    tried: BTreeSet<String>,
    review_at: Instant,
    /// The latest warning about a problem with cluster bootstrap.
    warning: Option<String>,
}

impl Bootstrapper {
    /// Creates a cluster together with other nodes, or joins their cluster if they already have
    /// one.
    pub(super) async fn with_others(
        &mut self,
        electorate: Electorate,
    ) -> Result<Bootstrapped, BootstrapError> {
        let seeds: Vec<String> = match &electorate {
            Electorate::Seeds(list) => {
                let others = list.addresses().iter().filter(|one| **one != self.address);
                others.map(ToString::to_string).collect()
            }
            Electorate::Expected(_) => Vec::new(),
        };
        if self.discovers() {
            tracing::info!(name = self.name, address = %self.address, "looks for other nodes");
        }
        let mut calls = CandidateLinks::open(&self.peers, &seeds, Expected::Any);
        let data_key = Zeroizing::new(self.world.seed());
        let cluster_id = random_id(&self.world.seed());
        let config = Config {
            key: self.peers.key(),
            name: self.name.clone(),
            address: self.address.clone(),
            electorate,
            cluster_id: cluster_id.0,
            sealed_key: self.seal(cluster_id, &data_key),
        };
        let durable = self.disk.database().meta(Meta::Bootstrap)?;
        let bootstrap = Bootstrap::new(self.now(), config, self.world.seed(), durable.as_deref());
        let bootstrap = bootstrap.map_err(|error| BootstrapError::PaxosState(error.to_string()))?;
        let outcome = self.agree(bootstrap, &mut calls).await?;
        detach(async move {
            // Keep the peer connections open a little longer, so that the last Paxos messages are
            // sent.
            Runtime::sleep(RETRY_DELAY).await;
            drop(calls);
        });
        match outcome {
            Outcome::Decided(bootstrap_record) => self.as_initial_voter(bootstrap_record).await,
            Outcome::Elsewhere(address) => {
                let text = format!("this node asks the cluster at {address} for admission");
                self.discovery.advise(Problem::Waiting, self.discovers().then_some(text));
                let others = seeds.into_iter().filter(|other| *other != address);
                self.admitted([address.clone()].into_iter().chain(others).collect()).await
            }
        }
    }

    fn now(&self) -> Instant {
        self.world.now().instant
    }

    /// Runs Paxos with the other nodes to agree on a new cluster. Returns early if this node
    /// discovers that a cluster already exists.
    async fn agree(
        &mut self,
        mut bootstrap: Bootstrap,
        calls: &mut CandidateLinks,
    ) -> Result<Outcome, BootstrapError> {
        let mut greeted = BTreeMap::new();
        let (present, tried, warning) = Default::default();
        let search = Search { present, tried, warning, review_at: self.now() + REVIEW_EVERY };
        let mut search = self.discovers().then_some(search);
        loop {
            if let Some(outcome) = self.do_effects(&mut bootstrap, calls, &mut search).await? {
                return Ok(outcome);
            }
            let states = calls.states();
            if let Some(search) = &mut search {
                self.search(&mut bootstrap, calls, &states, search);
            }
            self.greet(&mut bootstrap, states, &mut greeted);
            self.report(calls);
            let next_check = self.now() + CHECK_INTERVAL;
            let wake = bootstrap.poll_timeout().map_or(next_check, |(at, _)| at.min(next_check));
            let ended = core::future::pending::<()>();
            let next = Runtime::select3(self.inbox.take(), self.world.sleep_until(wake), ended);
            match next.await {
                Select3::First(Some(all)) => {
                    for BootstrapMessage { from, message } in all {
                        bootstrap.handle_message(self.now(), from, message);
                    }
                }
                Select3::First(None) => core::future::pending().await,
                Select3::Second(()) | Select3::Third(()) => {}
            }
            bootstrap.handle_timeout(self.now());
        }
    }

    /// Applies the latest discovery results. This method connects to newly discovered addresses. If
    /// a peer has disconnected, the method notifies the Paxos state machine. The method then
    /// decides whether this node is allowed to start a Paxos round to create a new cluster. This
    /// node must try every discovered address before it proposes to create a cluster, because a
    /// cluster might already exist at any of the addresses.
    fn search(
        &self,
        bootstrap: &mut Bootstrap,
        calls: &mut CandidateLinks,
        states: &[(String, LinkState)],
        search: &mut Search,
    ) {
        let (now, candidates, own) = (self.now(), self.candidates(), self.address.to_string());
        let present = states.iter().filter_map(|(_, state)| key_of(state)).collect();
        for lost in core::mem::replace(&mut search.present, present).difference(&search.present) {
            bootstrap.handle_lost(now, *lost);
        }
        search.tried.extend(states.iter().filter(|one| is_tried(&one.1)).map(|one| one.0.clone()));
        search.tried.retain(|address| candidates.contains(address));
        let has_tried = candidates.iter().all(|one| *one == own || search.tried.contains(one));
        let responses = self.discovery.lookups();
        // A peer with a different cluster cookie might belong to the cluster that this node is
        // looking for. That cluster could have changed its cookie.
        let mismatch = states.iter().find(|(_, state)| is_mismatch(state));
        let mismatch = mismatch.filter(|_| bootstrap.misses_some());
        let mismatch = mismatch.map(|(address, _)| format!("the node at {address} {OTHER_COOKIE}"));
        let obstacle = responses.blocker().map(str::to_owned).or(mismatch);
        bootstrap.permit(now, has_tried && obstacle.is_none());
        let usual =
            || waiting_text(&self.discovery, search.warning.as_deref(), bootstrap.voter_count());
        let why = obstacle.unwrap_or_else(usual);
        if now >= search.review_at {
            search.review_at = now + REVIEW_EVERY;
            self.log_waiting(&why);
            calls.retain(|_, state| key_of(state).is_none_or(|key| bootstrap.votes_with(key)));
        }
        self.discovery.advise(Problem::Waiting, Some(why));
        calls.follow(&candidates);
    }

    /// Logs why this node has no cluster yet, and lists the addresses at which no node responds.
    fn log_waiting(&self, why: &str) {
        self.peers.note("no cluster yet".to_owned(), |_| {
            tracing::warn!(reason = why, "no cluster yet");
            for one in self.discovery.info().attempts.iter().filter(|one| !one.live) {
                tracing::warn!(address = one.address, reason = one.result, "no peer link");
            }
        });
    }

    /// Notifies the Paxos state machine whenever a new peer connection has been established.
    fn greet(
        &self,
        bootstrap: &mut Bootstrap,
        states: Vec<(String, LinkState)>,
        greeted: &mut BTreeMap<String, LinkState>,
    ) {
        // With a configured seed list, a peer must advertise exactly the address under which it is
        // listed. Otherwise this node ignores the peer. A discovered peer is allowed to advertise a
        // different address from the one dialled, because discovery can return any of a node's
        // addresses.
        let counts = |address: &String, hello: &LinkHello| match self.discovers() {
            true => is_open_cluster(hello) || hello.cluster.is_none() && !hello.joining,
            false => hello.address == *address,
        };
        for (address, state) in &states {
            if let LinkState::Up { key, hello } = state
                && greeted.get(address) != Some(state)
                && counts(address, hello)
            {
                let hello = Hello {
                    name: hello.name.clone(),
                    address: hello.address.clone(),
                    seeds: hello.seeds.unwrap_or_default(),
                    cluster: hello.cluster.map(|id| id.0),
                };
                bootstrap.handle_hello(self.now(), *key, &hello);
            }
        }
        *greeted = states.into_iter().collect();
    }

    async fn do_effects(
        &self,
        bootstrap: &mut Bootstrap,
        calls: &CandidateLinks,
        search: &mut Option<Search>,
    ) -> Result<Option<Outcome>, BootstrapError> {
        while let Some(effect) = bootstrap.poll_effect() {
            match effect {
                Effect::Send { to, message } => {
                    if let Some(link) = calls.to(to) {
                        link.notify(&Notification::Bootstrap(message.to_bytes()));
                    }
                }
                Effect::Persist { token, bytes } => {
                    let value = Bytes::from(bytes);
                    let put = Op::PutMeta { key: Meta::Bootstrap, value };
                    self.disk.commit(Batch::new().with(put)).await?;
                    bootstrap.handle_persisted(self.now(), token);
                }
                Effect::Warn(warning) => {
                    tracing::warn!(reason = %warning, "bootstrap");
                    search
                        .iter_mut()
                        .for_each(|one| one.warning = Some(format!("Also, {warning}")));
                }
                Effect::Decided(bootstrap_record) => {
                    let decided = Message::Decided { record: bootstrap_record.clone() }.to_bytes();
                    for link in calls.links() {
                        link.notify(&Notification::Bootstrap(decided.clone()));
                    }
                    return Ok(Some(Outcome::Decided(bootstrap_record)));
                }
                Effect::RequestAdmission { address, .. } => {
                    return Ok(Some(Outcome::Elsewhere(address)));
                }
            }
        }
        Ok(None)
    }
}

fn is_mismatch(state: &LinkState) -> bool {
    matches!(state, LinkState::Down(why) if why.contains("secret mismatch"))
}

fn key_of(state: &LinkState) -> Option<NodeKey> {
    match state {
        LinkState::Up { key, .. } => Some(*key),
        LinkState::Down(_) | LinkState::Removed => None,
    }
}

/// Returns a message that explains why discovery has not yet led to a cluster, including the most
/// likely cause.
///
/// * `warning`: the latest configuration problem that was detected while trying to create the
///   cluster, if any.
fn waiting_text(
    discovery: &DiscoveryHandle,
    warning: Option<&str>,
    (present, needed): (usize, usize),
) -> String {
    if present >= needed {
        return "the nodes that were found are creating a cluster".to_owned();
    }
    let info = discovery.info();
    let cause = match warning {
        Some(warning) => warning.to_owned(),
        None if info.ignored > 0 => format!("Some sender in the group {OTHER_COOKIE}"),
        None if info.attempts.is_empty() && discovery.addresses().is_empty() => {
            format!("{} has no address: check that name", info.source)
        }
        None => "Start the other nodes, and open their ports. Only if this node shall be alone, \
                 set cluster.expect = 1"
            .to_owned(),
    };
    format!(
        "discovery finds no cluster, and a new one needs {needed} nodes, of which {present} can be \
         reached. {cause}"
    )
}
