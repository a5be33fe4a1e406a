//! Handles an operator's API queries about MQTT clients and routes. Most queries are sent to all
//! nodes. The API response lists any nodes that did not respond.

pub(crate) mod response;
pub(crate) mod sys_topics;

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use cluster::survey::Survey;
use minicbor::{Decode, Encode};
use mqtt::ReasonCode;
use rand_chacha::rand_core::Rng;
use serde::{Deserialize, Serialize};
use store::{NodeId, State};

use crate::connection::client::Client;
use crate::relay::{BrokerMessage, FilterDigest};
use crate::{AdminResponse, Broker, BrokerView, ClientInfo, Effect, QueryError};

/// How long this node waits for the other nodes to respond to a query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of operator queries that can be waiting for responses from other nodes at the
/// same time.
const QUERIES_MAX: usize = 64;
/// Maximum number of MQTT routes in one page of an API response.
const ROUTES_MAX: usize = 1_000;

/// An operator's query to the broker.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Query {
    /// List one page of MQTT clients. A client is included only if its session name
    /// (`account/client ID`) contains the search text.
    #[n(0)]
    Clients {
        /// The text to search for, in lower case.
        #[n(0)]
        search: String,
        /// Number of matching clients to skip.
        #[n(1)]
        offset: u32,
        /// Maximum number of clients on the page.
        #[n(2)]
        limit: u32,
    },
    /// Disconnect the client that has this user name and client identifier.
    #[n(1)]
    Kick(#[n(0)] String, #[n(1)] String),
    /// Compare the route tables of all nodes.
    #[n(2)]
    Check,
    /// List the MQTT routes that this node knows, starting after the given topic filter.
    #[n(3)]
    Routes(#[n(0)] String),
}

/// One node's response to an operator's query.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct QueryResponse {
    total: u32,
    clients: Vec<ClientInfo>,
    /// This node stores a copy of each peer's topic filters. This map summarises each peer's topic
    /// filters, as stored on this node, with a count and a checksum. The key is the peer's Raft ID.
    #[serde(rename = "tallies")]
    digests: BTreeMap<u64, FilterDigest>,
    /// Every node stores a copy of this node's topic filters. For each peer, this map holds the
    /// expected count and checksum of the topic filters that the peer has copied from this node.
    /// The key is the Raft ID of the node that stores the copy.
    due: BTreeMap<u64, FilterDigest>,
}

/// An operator's query that is waiting for responses from other nodes.
#[derive(Debug)]
struct PendingQuery {
    call: u64,
    query: Query,
    survey: Survey<NodeId, QueryResponse>,
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Returns the names of the absent cluster members. The `is_there` predicate decides whether a
/// member is present.
fn absent(state: &State, is_there: impl Fn(NodeId) -> bool) -> Vec<String> {
    let members = state.live_members().filter(|(id, _)| !is_there(*id));
    members.map(|(_, one)| one.identity.name.clone()).collect()
}

/// The queries that wait for other nodes, by their number.
#[derive(Debug, Default)]
pub(crate) struct Queries(BTreeMap<u64, PendingQuery>);

impl Queries {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.0.values().map(|query| query.survey.deadline()).min()
    }

    fn is_full(&self) -> bool {
        self.0.len() >= QUERIES_MAX
    }

    fn begin(&mut self, number: u64, query: PendingQuery) {
        self.0.insert(number, query);
    }

    /// Records a node's response. Returns whether the query is still pending.
    fn record(&mut self, number: u64, from: NodeId, json: &str) -> bool {
        let Some(pending) = self.0.get_mut(&number) else { return false };
        pending.survey.handle_answer(from, serde_json::from_str(json).ok());
        true
    }

    /// Removes the finished queries, and returns their replies.
    fn finish(&mut self, view: BrokerView<'_>) -> Vec<Effect> {
        self.0
            .extract_if(.., |_, query| query.survey.is_over(view.now.instant))
            .map(|(_, query)| Effect::Reply { call: query.call, result: query.sum(view.state) })
            .collect()
    }
}

impl Broker {
    /// Handles an API call. A query for the route table is answered immediately. For all other
    /// queries, the broker first collects results from the other nodes.
    pub fn handle_call(&mut self, view: BrokerView<'_>, call: u64, query: Query) {
        let result = if let Query::Routes(after) = &query {
            Ok(self.routes_after(view, after))
        } else if self.queries.is_full() {
            Err(QueryError::TooManyQueries)
        } else {
            let number = self.rng.next_u64();
            let until = view.now.instant + QUERY_TIMEOUT;
            let awaited: BTreeSet<NodeId> = self.relay.unmasked(view.now.instant).collect();
            let requests =
                awaited.iter().map(|node| (*node, BrokerMessage::Query(number, query.clone())));
            self.relay.outgoing.extend(requests);
            let own = (self.config.node, self.report(view, &query));
            let survey = Survey::new(awaited, Some(own), until);
            self.queries.begin(number, PendingQuery { call, query, survey });
            return self.finish_queries(view);
        };
        self.effects.push_back(Effect::Reply { call, result });
    }

    pub(crate) fn handle_query(
        &mut self,
        view: BrokerView<'_>,
        from: NodeId,
        number: u64,
        query: &Query,
    ) {
        if let Ok(json) = serde_json::to_string(&self.report(view, query)) {
            self.relay.outgoing.push((from, BrokerMessage::QueryResponse(number, json)));
        }
    }

    pub(crate) fn handle_report(
        &mut self,
        view: BrokerView<'_>,
        from: NodeId,
        number: u64,
        json: &str,
    ) {
        if self.queries.record(number, from, json) {
            self.finish_queries(view);
        }
    }

    /// Sends the API response for each finished query. A query is finished when all nodes have
    /// responded or its timeout has expired.
    pub(crate) fn finish_queries(&mut self, view: BrokerView<'_>) {
        self.effects.extend(self.queries.finish(view));
    }

    fn report(&mut self, view: BrokerView<'_>, query: &Query) -> QueryResponse {
        let mut report = QueryResponse::default();
        let describe = |stream| {
            describe(view.state, self.clients.get(stream)?, self.backlog.position(*stream))
        };
        match query {
            Query::Clients { search, offset, limit } => {
                let found = self
                    .names
                    .iter()
                    .filter(|(name, _)| search.is_empty() || name.to_lowercase().contains(search));
                report.total = count(found.clone().count());
                let first = found.take(offset.saturating_add(*limit) as usize);
                report.clients = first.filter_map(|(_, stream)| describe(stream)).collect();
            }
            Query::Kick(user, client_id) => {
                if let Some(stream) = self.names.get(&format!("{user}/{client_id}")) {
                    (report.total, report.clients) = (1, describe(stream).into_iter().collect());
                    self.end(view, *stream, ReasonCode::AdministrativeAction);
                }
            }
            Query::Check | Query::Routes(_) => {
                report.due =
                    self.relay.expected_digests().map(|(node, one)| (node.0, one)).collect();
                report.digests = self.relay.digests().map(|(node, one)| (node.0, one)).collect();
            }
        }
        report
    }

    fn routes_after(&self, view: BrokerView<'_>, after: &str) -> AdminResponse {
        let mut entries: BTreeMap<_, _> = self.relay.routes_after(after).take(ROUTES_MAX).collect();
        for filter in self.routes.filters_after(after).take(ROUTES_MAX) {
            entries.entry(filter.as_str()).or_default().push(self.config.node);
        }
        let next_filter =
            entries.keys().nth(ROUTES_MAX - 1).copied().unwrap_or_default().to_owned();
        let entries = entries.into_iter().take(ROUTES_MAX).filter(|(_, nodes)| !nodes.is_empty());
        let routes = entries.map(|(filter, nodes)| {
            let mut nodes: Vec<_> =
                nodes.into_iter().map(|id| view.state.member_name(id)).collect();
            nodes.sort();
            (filter.to_owned(), nodes)
        });
        let reached: Vec<_> =
            self.relay.unmasked(view.now.instant).chain([self.config.node]).collect();
        let masked = absent(view.state, |id| reached.contains(&id));
        AdminResponse::Routes {
            routes: routes.collect(),
            next_filter,
            masked,
            partial: self.relay.is_partial(),
        }
    }
}

/// * `position`: where the client is in the event log, if it is behind.
fn describe(state: &State, client: &Client, position: Option<u64>) -> Option<ClientInfo> {
    let identity = client.identity.as_ref()?;
    let stored = state.client_session(&identity.name).filter(|_| client.fence.is_some());
    let own = client.session.state();
    let loaded = (own.queue.len() + own.inflight.len()) as u64;
    let waiting = stored.map_or(0, |one| state.waiting_for(one)).max(loaded);
    let behind = position.map_or(0, |at| state.next_event().saturating_sub(at));
    Some(ClientInfo {
        user: identity.account.name.clone(),
        client_id: identity.client_id().to_owned(),
        node: state.member_name(identity.stamp.node),
        address: client.peer.to_string(),
        protocol: client.connection.version().name().into(),
        persistent: client.expiry_s > 0,
        connected_at: client.connected_at,
        subscriptions: count(client.subscriptions.len()),
        waiting: (waiting + behind).try_into().unwrap_or(u32::MAX),
        dropped: client.dropped + stored.map_or(0, |one| one.dropped),
    })
}

impl PendingQuery {
    /// Combines the results from all nodes into one API response.
    fn sum(self, state: &State) -> Result<AdminResponse, QueryError> {
        let reports = BTreeMap::from_iter(self.survey.into_answers());
        let unanswered = absent(state, |id| reports.contains_key(&id));
        let total_count = reports.values().map(|one| one.total).fold(0, u32::saturating_add);
        let (offset, limit) = match &self.query {
            Query::Check | Query::Routes(_) => {
                return Ok(Self::compare(&reports, state, unanswered));
            }
            Query::Kick(user, id) if total_count == 0 => {
                return Err(QueryError::NoSuchClient { user: user.clone(), client_id: id.clone() });
            }
            Query::Kick(..) => (0, total_count),
            Query::Clients { offset, limit, .. } => (*offset, *limit),
        };
        let mut all: Vec<_> = reports.into_values().flat_map(|one| one.clients).collect();
        all.sort_by_cached_key(|one| format!("{}/{}", one.user, one.client_id));
        let clients = all.into_iter().skip(offset as usize).take(limit as usize).collect();
        Ok(AdminResponse::Clients { total_count, clients, unanswered })
    }

    fn compare(
        reports: &BTreeMap<NodeId, QueryResponse>,
        state: &State,
        unanswered: Vec<String>,
    ) -> AdminResponse {
        let (mut route_count, mut differences) = (0, Vec::new());
        for (owner, report) in reports {
            route_count += report.due.get(&owner.0).map_or(0, |tally| tally.count);
            let wrong = reports.iter().filter(|(holder, one)| {
                let copy = one.digests.get(&owner.0);
                *holder != owner && (copy.is_none() || copy != report.due.get(&holder.0))
            });
            let pair =
                |(holder, _): (&NodeId, _)| (state.member_name(*holder), state.member_name(*owner));
            differences.extend(wrong.map(pair));
        }
        AdminResponse::RouteCheck { route_count, differences, unanswered }
    }
}
