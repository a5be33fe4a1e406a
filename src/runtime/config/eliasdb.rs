//! Translates EliasDB's `cluster.config.json` into settings.
//!
//! Source: `cluster.md` in the krotik/eliasdb repository.

use cluster::identity::PeerAddress;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Describes the only JSON that is a configuration.
pub(super) const EXPECTED: &str = "a configuration in JSON has only the texts ClusterMemberName, \
    ClusterMemberRPC (host:port) and ClusterSecret, the number ReplicationFactor, and true or \
    false for EnableCluster and EnableClusterTerminal, each at most once. For other settings, \
    write `name = value` lines";
/// A name in the result of [`parse`] that is no setting. It causes the warning [`NO_FACTOR`].
pub(super) const FACTOR: &str = "ReplicationFactor";
/// EliasDB with the factor 2 survives the loss of one of two members. Tern does not.
pub(super) const NO_FACTOR: &str = "ReplicationFactor has no effect: every member holds all data, \
    and a majority must run, so it takes three members to survive the loss of one";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Member {
    cluster_member_name: Option<String>,
    #[serde(rename = "ClusterMemberRPC", default, deserialize_with = "address")]
    rpc: Option<PeerAddress>,
    cluster_secret: Option<String>,
    replication_factor: Option<u32>,
    // Every node of Tern is a cluster, and `tern cluster` always works.
    #[serde(rename = "EnableCluster")]
    _enable_cluster: Option<bool>,
    #[serde(rename = "EnableClusterTerminal")]
    _enable_terminal: Option<bool>,
}

fn address<'de, D: Deserializer<'de>>(json: D) -> Result<Option<PeerAddress>, D::Error> {
    String::deserialize(json)?.parse().map(Some).map_err(D::Error::custom)
}

/// Whether `text` begins like a JSON object.
pub(super) fn is_json(text: &str) -> bool {
    text.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'))
}

/// * Errors: the number of the wrong line. serde's message is dropped, because it quotes values.
pub(super) fn parse(text: &str) -> Result<Vec<(String, String)>, usize> {
    let member: Member = serde_json::from_str(text).map_err(|error| error.line())?;
    let settings = [
        ("node.name", member.cluster_member_name),
        ("node.host", member.rpc.as_ref().map(|rpc| rpc.host().to_owned())),
        ("node.dist_listen_min", member.rpc.map(|rpc| rpc.port().to_string())),
        ("cluster.cookie", member.cluster_secret),
        (FACTOR, member.replication_factor.map(|factor| factor.to_string())),
    ];
    Ok(settings.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}
