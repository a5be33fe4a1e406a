//! The work that the API asks its node to do, in order.

use secrets::Secret;
use store::Proposal;

use crate::wire::EliasPeer;
use crate::{ApiError, HistoryStep, ListRequest, Outcome, Scan};

/// Identifies an API call. The I/O layer assigns these IDs, which are unique until the node
/// restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// Matches a result of the I/O layer to the API's request. Unique until the node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// One piece of work, from [`crate::Api::poll_effect`].
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "proposals are frequent, and short-lived")]
pub enum Effect {
    /// Run a script, and pass its report to [`crate::Api::handle_script_ran`].
    RunScript {
        /// Identifies the request.
        token: Token,
        /// The script and its input.
        job: Box<codec::Job>,
    },
    /// Respond to a call. Each call gets exactly one response.
    Reply {
        /// The call.
        call: CallId,
        /// The response.
        result: Result<Outcome, ApiError>,
    },
    /// Compute a list outside the node's main loop, and respond with it.
    RunList {
        /// The call.
        call: CallId,
        /// Carries all that is needed to compute the response.
        request: Box<ListRequest>,
    },
    /// Take the steps of a call that reads or writes the history, outside the node's main loop.
    HistoryCall {
        /// The call.
        call: CallId,
        /// The first step. The last one has the response.
        step: Box<HistoryStep>,
    },
    /// Propose a command for the Raft log.
    Propose(Proposal),
    /// Scan the event log, for [`crate::Api::handle_events_scanned`].
    ScanEvents {
        /// Comes back with the scan.
        token: Token,
        /// What to read, and for which caller.
        scan: Box<Scan>,
    },
    /// Perform an authorised operation on the cluster, and respond to the call.
    Cluster {
        /// The call.
        call: CallId,
        /// The operation.
        request: ClusterRequest,
    },
    /// If this node is the leader, transfer the leadership to another node.
    TransferLeadership,
    /// Verify a password, for [`crate::Api::handle_password_checked`].
    CheckPassword {
        /// Comes back with the result.
        token: Token,
        /// The password that the user entered.
        password: Secret,
        /// The stored hash, in PHC string format.
        phc: String,
    },
    /// Hash a password, for [`crate::Api::handle_password_hashed`].
    HashPassword {
        /// Comes back with the hash.
        token: Token,
        /// The password that the user entered.
        password: Secret,
        /// A random salt.
        salt: [u8; 16],
    },
}

/// The cluster management operations that can be requested through the API.
#[derive(Clone, Debug)]
pub enum ClusterRequest {
    /// List the members of the cluster and the state of each member.
    Describe,
    /// Connect to each address found by node discovery, and report the results.
    DescribeDiscovery,
    /// Re-enable node discovery after this node has left a cluster.
    EnableDiscovery,
    /// Make this node join another node's cluster, or make the other node join this node's cluster.
    Join {
        /// The other node, as `name@host`, `name@host:port` or `host:port`.
        target: String,
        /// Whether this node is allowed to give up what it holds in order to join the
        /// other node's cluster. The node's old data is set aside on its disk, not deleted.
        discard_local: bool,
        /// If true, the target node must join this node's cluster. If false, this node is also
        /// allowed to join the target node's cluster instead.
        attach: bool,
    },
    /// Report the progress of a cluster upgrade.
    Upgrade {
        /// If true, also finish the upgrade by raising the cluster's feature level, which enables
        /// the new version's features. If false, only report the progress.
        finish: bool,
    },
    /// Change the cluster cookie (the shared secret) on all members.
    RotateCookie(cluster::cookie_rotation::RotationRequest),
    /// Leave the cluster.
    Leave,
    /// Create a new cluster on a node that has left its old cluster.
    StandAlone,
    /// Remove another node from the cluster.
    Remove {
        /// Name or raft id of the node to remove.
        member: String,
    },
    /// Let this node continue as a single-node cluster, after its old cluster has permanently lost
    /// its quorum.
    Recover {
        /// Whether to end all device sessions, so that every device has to activate again.
        end_sessions: bool,
    },
    /// Ask members about themselves, or tell one to drain.
    Members(MemberRequest),
    /// List all tables with their copies.
    DbInfo,
    /// Change where a member keeps a table.
    SetCopy(crate::ops::SetCopy),
    /// Answer in the format of EliasDB.
    Elias(EliasRequest),
    /// List or acknowledge alerts, or show or test their channels.
    Alerts(crate::alerts::AlertRequest),
    /// Send an event to the target of an integration.
    TestIntegration(Box<IntegrationTest>),
}

/// A request that this node passes on to other nodes. Each `member` is a name, with or without
/// `@host`, or a raft id. An empty one means this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberRequest {
    /// Collect the reports of all members.
    List,
    /// Fetch the recent log of a member.
    Log {
        /// The member.
        member: String,
        /// Fetch only lines with a higher sequence number.
        after: u64,
    },
    /// Say what would follow from draining or removing a member.
    Preview {
        /// The member.
        member: String,
    },
    /// Drain a member, or put it back into service.
    Drain {
        /// The member.
        member: String,
        /// Whether to end the drain.
        undo: bool,
    },
    /// Ping another node.
    Ping {
        /// A member, or any node as `name@host`, `name@host:port` or `host:port`.
        target: String,
    },
}

/// The operations of EliasDB's cluster API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EliasRequest {
    /// List the members, and those that have failed.
    State,
    /// List the URLs of the members' terminals.
    MemberInfos,
    /// Return this node's recent log.
    Log,
    /// Leave the lines so far out of [`Self::Log`].
    ClearLog,
    /// Ping another node.
    Ping(EliasPeer),
    /// Form one cluster with another node.
    Join(EliasPeer),
    /// Remove the member with this name.
    Eject(String),
}

/// An authorised call to which the node's MQTT broker must respond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// List one page of the connected clients.
    Clients {
        /// Text in lower case that `account/client ID` must contain.
        search: String,
        /// Number of matching clients to skip.
        offset: u32,
        /// Maximum number of clients on the page.
        limit: u32,
    },
    /// Disconnect the client that has this user name and client identifier.
    Kick(String, String),
    /// Compare the route tables of all nodes.
    Check,
    /// List the routes that this node knows, starting after the given topic filter.
    Routes(String),
}

/// What the test of an integration needs.
#[derive(Clone, Debug)]
pub struct IntegrationTest {
    /// The integration.
    pub integration: store::integrations::Integration,
    /// Its settings.
    pub target: integration::target::Target,
    /// The event to send.
    pub event: store::EventRecord,
    /// The replicated state.
    pub state: store::State,
}
