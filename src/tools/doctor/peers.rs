//! Checks this node's advertised address, and probes the other nodes. Their addresses come from the
//! settings, the cluster's member list and peer discovery. The probes check name resolution, ports,
//! cluster cookies, cluster identity and clock skew.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::sync::Arc;

use cluster::bootstrap::BootstrapMode;
use cluster::clock_skew::{SKEW_MAX, seconds};
use cluster::cookie::{
    ERLANG_COOKIE_ADVICE, ERLANG_COOKIE_IS_WEAK, check_given_cookie, is_from_erlang,
};
use cluster::identity::PeerAddress;
use futures_util::future::join_all;
use host::env::world::World;
use host::recovery::parent_cluster::{HandshakeError, HandshakeInfo};
use runtime::CertificatePolicy;
use runtime::cookie_key;
use runtime::world::RealWorld;
use settings::Config;
use zeroize::Zeroizing;

use super::node::Node;
use super::probe::{ProbeResult, STEP_MAX, probe, resolve};
use super::{Finding, SAME_SETTINGS, Verdict, ok};

/// Maximum number of peer addresses that `tern doctor` probes. A limit is needed because discovery
/// can return arbitrarily many addresses.
const TARGETS_MAX: usize = 64;
/// Maximum number of bytes to read from the cluster cookie file.
const COOKIE_BYTES_MAX: u64 = 64 << 10;

/// Says why `tern doctor` probes an address, for example because it is a seed or belongs to a
/// cluster member.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Role {
    Own,
    /// The address belongs to the cluster member with the given name.
    Member(String),
    Seed,
    Join,
    Discovered,
}

struct Target {
    role: Role,
    address: String,
    /// Whether the node must be able to reach this address in order to work. A node that is already
    /// a cluster member needs to reach only the other members, not seeds or discovered addresses.
    is_needed: bool,
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let address = &self.address;
        match &self.role {
            Role::Own => write!(f, "this node at {address}"),
            Role::Member(name) => write!(f, "member {name} at {address}"),
            Role::Seed => write!(f, "seed {address}"),
            Role::Join => write!(f, "{address} (cluster.join)"),
            Role::Discovered => write!(f, "{address} (discovery)"),
        }
    }
}

/// * `port`: this node's peer port, if known. If the node is not running, this is the port that it
///   would use.
pub(super) async fn examine(
    config: &Config,
    node: Option<&Node>,
    port: Option<u16>,
) -> Vec<Finding> {
    let policy = config.serve.peer_certificates.as_ref().map(CertificatePolicy::optional);
    let world =
        RealWorld::without_folder_over(config.serve.cluster.family).with_peer_policy(policy);
    let world: Arc<dyn World> = Arc::new(world);
    let cluster = node.and_then(|node| node.cluster.as_ref());
    let me = cluster.and_then(|all| all.members.iter().find(|one| one.node_id == all.node_id));
    let own = me.map_or_else(|| own_address(config, port), |me| me.address.clone());
    let mut targets = others(config, node);
    targets.retain(|target| target.address != own);
    let is_alone = cluster
        .map_or(config.serve.cluster.beginning == BootstrapMode::Alone, |cluster| {
            cluster.members.len() < 2
        });
    let mut findings = vec![own_name(&world, &own, &targets, is_alone).await];
    if node.is_some() && findings[0].verdict == Verdict::Ok && (me.is_some() || port.is_some()) {
        targets.insert(0, Target { role: Role::Own, address: own, is_needed: false });
    }
    let name = cluster.map_or(&config.serve.cluster_name, |cluster| &cluster.cluster_name);
    let cookie = cookie(config, node.is_some());
    findings.extend(cookie.as_ref().ok().and_then(|cookie| weakness(cookie)));
    let (key, mut no_cookie) = match cookie {
        Ok(_) if targets.is_empty() => (None, None),
        Ok(cookie) => (Some(cookie_key(&cookie, name)), None),
        Err(finding) => (None, Some(finding)),
    };
    let outcomes = join_all(targets.iter().map(|one| probe(&world, &one.address, key.as_ref())));
    let mut visits: Vec<(&Target, ProbeResult)> = targets.iter().zip(outcomes.await).collect();
    // If `cluster.join` specifies no port, `tern doctor` tries two ports: the default port, and the
    // default port plus `port_offset`. One working port is enough, so if any `cluster.join` probe
    // succeeded, discard the ones that failed.
    if visits
        .iter()
        .any(|(one, seen)| one.role == Role::Join && matches!(seen, ProbeResult::Connected(_)))
    {
        visits.retain(|(one, seen)| {
            one.role != Role::Join || matches!(seen, ProbeResult::Connected(_))
        });
    }
    if let Some((
        Target { role: Role::Own, .. },
        ProbeResult::HandshakeFailed(HandshakeError::Cookie),
    )) = visits.first()
    {
        let text = "the running node has another cookie than these settings".to_owned();
        let advice =
            format!("{SAME_SETTINGS}; after a rotation, put the new cookie into the setting");
        no_cookie = Some(Verdict::Warning.of("cookie", text, advice));
        // The local node rejected the cluster cookie that `tern doctor` used in its handshake.
        // `tern doctor` itself might be using the wrong cookie, while all the nodes share the right
        // one. If other nodes reject the cookie too, that does not prove they are misconfigured, so
        // do not report a problem.
        for (_, seen) in &mut visits {
            if matches!(seen, ProbeResult::HandshakeFailed(HandshakeError::Cookie)) {
                *seen = ProbeResult::Open;
            }
        }
    }
    findings.extend(visits.iter().map(|(target, seen)| reach(target, seen, node.is_some())));
    findings.extend(no_cookie);
    let greeted = visits.iter().filter_map(|(target, seen)| {
        if let ProbeResult::Connected(greeted) = seen { Some((*target, greeted)) } else { None }
    });
    let greeted: Vec<_> = greeted.collect();
    findings.extend(clusters(&greeted));
    findings.extend(greeted.iter().filter_map(|(target, greeted)| clock(target, greeted)));
    findings
}

/// Returns the address that this node would advertise to other nodes.
fn own_address(config: &Config, port: Option<u16>) -> String {
    let text = &config.serve.cluster.address;
    let host = text.strip_suffix(":0").unwrap_or(text);
    let has_port = host.rsplit_once(']').map_or(host, |(_, rest)| rest).contains(':');
    match (host.parse::<PeerAddress>(), port) {
        (Ok(address), Some(port)) if !has_port => address.at(port).to_string(),
        (Ok(address), _) => address.to_string(),
        (Err(_), _) => text.clone(),
    }
}

/// Lists the addresses of other nodes, without duplicates.
fn others(config: &Config, node: Option<&Node>) -> Vec<Target> {
    let cluster = node.and_then(|node| node.cluster.as_ref());
    let members = cluster.iter().flat_map(|cluster| &cluster.members);
    let mut all: Vec<_> =
        members.map(|one| (Role::Member(one.name.clone()), one.address.clone())).collect();
    if let BootstrapMode::Seeds(seeds) = &config.serve.cluster.beginning {
        all.extend(seeds.iter().map(|seed| (Role::Seed, seed.to_string())));
    }
    if let BootstrapMode::Join(targets) = &config.serve.cluster.beginning {
        all.extend(targets.iter().map(|target| (Role::Join, target.to_string())));
    }
    let discovery = node.and_then(|node| node.discovery.as_ref()).filter(|one| one.enabled);
    let attempts = discovery.iter().flat_map(|discovery| &discovery.attempts);
    all.extend(attempts.map(|attempt| (Role::Discovered, attempt.address.clone())));
    let mut seen = BTreeSet::new();
    all.retain(|(_, address)| seen.insert(address.clone()));
    let target = |(role, address)| Target {
        is_needed: cluster.is_none() || matches!(role, Role::Member(_)),
        role,
        address,
    };
    all.into_iter().take(TARGETS_MAX).map(target).collect()
}

/// Checks that this node's advertised address resolves to an IP address that other nodes can use.
async fn own_name(world: &Arc<dyn World>, own: &str, others: &[Target], is_alone: bool) -> Finding {
    let advice = "other nodes must reach this one there: write a name or an address that they \
                  know into node.name (n1@10.0.0.1) or cluster.address";
    let places = match resolve(world, own).await {
        Ok(places) => places,
        Err(why) => {
            let text = format!("this node's address {own} does not resolve: {why}");
            return super::failure_if(!is_alone).of("name", text, advice);
        }
    };
    let text = format!("this node's address {own} is {}", places[0]);
    if places.iter().all(|place| place.ip().is_loopback()) {
        let found = join_all(others.iter().map(|other| resolve(world, &other.address))).await;
        if found.iter().flatten().flatten().any(|place| !place.ip().is_loopback()) {
            return Verdict::Warning.of(
                "name",
                format!("{text}, which no other machine reaches"),
                advice,
            );
        }
    }
    ok("name", text)
}

/// Returns the cluster cookie from the settings, or else from the data folder.
///
/// * Errors: no usable cluster cookie (the nodes' shared secret) was found. The returned `Finding`
///   explains why.
fn cookie(config: &Config, runs: bool) -> Result<Zeroizing<String>, Finding> {
    let serve = &config.serve;
    if let Some(cookie) = &serve.cluster.cookie {
        return Ok(cookie.clone());
    }
    let (path, mut bytes) = (serve.data.join("cluster.cookie"), Zeroizing::new(Vec::new()));
    let read = std::fs::File::open(&path)
        .and_then(|file| file.take(COOKIE_BYTES_MAX).read_to_end(&mut bytes));
    let path = path.display();
    let share = "all nodes need the same cookie: copy the file cluster.cookie of another node, or \
                 set TERN_CLUSTER__COOKIE to what `tern cluster cookie new` prints";
    if let Err(error) = read {
        let is_new = error.kind() == std::io::ErrorKind::NotFound
            && !runs
            && !serve.data.join("tern.redb").exists();
        match runtime::cookies::erlang_cookie(&serve.cluster) {
            Ok(Some(cookie)) if is_new => return Ok(cookie),
            Err(why) if is_new => {
                let verdict = super::failure_if(serve.cluster.beginning != BootstrapMode::Alone);
                return Err(verdict.of("cookie", why.to_string(), share));
            }
            Ok(_) | Err(_) => {}
        }
        return Err(match serve.cluster.beginning == BootstrapMode::Alone {
            _ if !is_new => {
                Verdict::Skipped.of("cookie", format!("{path}: {error}"), SAME_SETTINGS)
            }
            true => ok("cookie", "the first start will make one".to_owned()),
            false => {
                let text = "there is none, and no other node knows the one that a start makes up";
                Verdict::Failure.of("cookie", text.to_owned(), share)
            }
        });
    }
    let cookie = Zeroizing::new(user_text::text(&bytes).unwrap_or_default().trim().to_owned());
    match check_given_cookie(&cookie) {
        Ok(_) => Ok(cookie),
        Err(why) => Err(Verdict::Failure.of("cookie", format!("{path}: {why}"), share)),
    }
}

fn weakness(cookie: &str) -> Option<Finding> {
    is_from_erlang(cookie)
        .then(|| Verdict::Warning.of("cookie", ERLANG_COOKIE_IS_WEAK.into(), ERLANG_COOKIE_ADVICE))
}

/// Converts the outcome of probing one peer address into a report entry.
///
/// * `runs`: `true` if a node is running on this machine.
fn reach(target: &Target, outcome: &ProbeResult, runs: bool) -> Finding {
    let (host, port) = target.address.rsplit_once(':').unwrap_or((&target.address, ""));
    let bad = super::failure_if(target.is_needed);
    match outcome {
        ProbeResult::Unresolved(why) => bad.of(
            "name",
            format!("{target} does not resolve: {why}"),
            format!("correct the name, or enter {host} into the DNS or into /etc/hosts"),
        ),
        ProbeResult::Silent(why) => {
            let late = || format!("no answer in {} s", STEP_MAX.as_secs());
            bad.of(
                "peer",
                format!("{target} is silent: {}", why.clone().unwrap_or_else(late)),
                format!(
                    "a firewall blocks TCP port {port}, or {host} is out of reach: open the \
                     port between all nodes"
                ),
            )
        }
        // An operator might run `tern doctor` while setting up a cluster, before starting any node.
        // During setup, it is normal for the seed nodes to be down. A refused connection to a seed
        // node is therefore only a warning, unless the local node is already running.
        ProbeResult::Refused => {
            super::failure_if(target.is_needed && (runs || target.role != Role::Seed)).of(
                "peer",
                format!("{target} refuses the connection"),
                format!(
                    "nothing listens at TCP port {port} of {host}, or a firewall rejects it: start \
                 that node, and check its listen.peers"
                ),
            )
        }
        ProbeResult::Open => ok("peer", format!("{target} has an open port")),
        ProbeResult::HandshakeFailed(HandshakeError::Cookie) => bad.of(
            "cookie",
            format!("{target} hangs up: it has another cookie or cluster.name, or is no node"),
            "give all nodes the same cluster.name and cookie; `tern cluster cookie` shows its file",
        ),
        ProbeResult::HandshakeFailed(HandshakeError::Other(why)) if why.contains("certificate") => {
            let advice = "check the files of node.ssl_dist_optfile on both nodes";
            bad.of("certificate", format!("{target}: {why}"), advice)
        }
        ProbeResult::HandshakeFailed(HandshakeError::Other(why)) => bad.of(
            "peer",
            format!("{target} has an open port, but no node welcomes this one: {why}"),
            format!("check that {port} is the port in that node's listen.peers, and see its log"),
        ),
        ProbeResult::Connected(HandshakeInfo { name, .. }) => {
            let known = matches!(&target.role, Role::Member(known) if known == name);
            let name = if known { String::new() } else { format!(" as {name}") };
            ok("peer", format!("{target} answers{name}, with the same cookie"))
        }
    }
}

/// Reports a problem if the nodes that responded belong to different clusters.
fn clusters(greeted: &[(&Target, &HandshakeInfo)]) -> Option<Finding> {
    let mut members = greeted.iter().filter(|(_, one)| one.cluster.is_some());
    let (_, first) = members.next()?;
    let (target, other) = members.find(|(_, one)| one.cluster != first.cluster)?;
    let (first, other) = (&first.name, &other.name);
    Some(super::failure_if(target.is_needed).of(
        "cluster",
        format!("{first} and {other} belong to different clusters"),
        "if they shall be one, run `tern cluster join NAME@HOST` on the node that holds nothing; \
         if not, take the address out of the settings",
    ))
}

fn clock(target: &Target, greeted: &HandshakeInfo) -> Option<Finding> {
    let clock = greeted.clock.filter(|_| target.role != Role::Own)?;
    let side = if clock.ahead_us < 0 { "behind" } else { "ahead of" };
    let apart = seconds(clock.ahead_us).abs();
    let text = format!("the clock of {} is {apart} s {side} this machine's", greeted.name);
    let advice = "let all machines take the time from the network: `timedatectl set-ntp true`";
    Some(match apart > (SKEW_MAX + clock.error).as_secs_f64() {
        true => super::failure_if(target.is_needed).of("clock", text, advice),
        false => ok("clock", text),
    })
}
