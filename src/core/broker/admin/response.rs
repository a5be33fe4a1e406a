//! The responses to an operator's queries, gathered from all nodes. Nodes are given by name.

use clock::WallTime;
use serde::{Deserialize, Serialize};

/// A connected client. Nodes exchange it as JSON, so the names of its fields must not change.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientInfo {
    /// Name of the client's account.
    pub user: String,
    /// Client identifier.
    pub client_id: String,
    /// The node to which the client is connected.
    pub node: String,
    /// Network address of the client.
    pub address: String,
    /// MQTT version: `3.1`, `3.1.1` or `5.0`.
    pub protocol: String,
    /// Whether the session outlives the connection.
    pub persistent: bool,
    /// When the client connected.
    pub connected_at: Option<WallTime>,
    /// Number of subscriptions.
    pub subscriptions: u32,
    /// Number of messages that are queued or in flight.
    pub waiting: u32,
    /// Number of messages that were dropped because the client was too slow.
    pub dropped: u64,
}

/// The response to a [`crate::Query`].
#[derive(Debug)]
pub enum AdminResponse {
    /// The clients that were listed or disconnected.
    Clients {
        /// Number of matching clients on all pages.
        total_count: u32,
        /// The clients on this page.
        clients: Vec<ClientInfo>,
        /// The nodes that did not respond.
        unanswered: Vec<String>,
    },
    /// One page of this node's route table.
    Routes {
        /// Topic filters in order, each with the nodes that have a subscriber.
        routes: Vec<(String, Vec<String>)>,
        /// The filter after which the next page begins; empty on the last page.
        next_filter: String,
        /// The unreachable nodes, whose routes may be out of date.
        masked: Vec<String>,
        /// Whether this node holds only its shard of the table.
        partial: bool,
    },
    /// The comparison of all nodes' route tables.
    RouteCheck {
        /// Number of routes of all nodes that responded.
        route_count: u64,
        /// `(holder, owner)`: the holder's copy of the owner's routes is wrong.
        differences: Vec<(String, String)>,
        /// The nodes that did not respond.
        unanswered: Vec<String>,
    },
}

/// Why a query has no response.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// Too many queries are in progress.
    #[error("too many calls wait for other nodes")]
    TooManyQueries,
    /// The client that was to be disconnected was not found.
    #[error("no node that answers has a client `{client_id}` of the user `{user}`")]
    NoSuchClient {
        /// Name of the account.
        user: String,
        /// Client identifier.
        client_id: String,
    },
}
