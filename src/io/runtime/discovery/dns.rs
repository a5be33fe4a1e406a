//! Discovers nodes by looking up the A, AAAA or SRV records of a DNS name.
//!
//! Sources: RFC 1035, RFC 3596 (AAAA), RFC 2782 (SRV).

use std::net::SocketAddr;
use std::time::Duration;

use cluster::discovery::{ADDRESSES_MAX, Lookup};
use cluster::identity::PeerAddress;
use futures_util::future::join_all;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use host::membership::discovery::DiscoveryHandle;
use settings::discovery::Dns;

use super::{addresses_of, pause};

/// Minimum and maximum interval between DNS lookups. The actual interval is the TTL of the DNS
/// response, clamped to this range.
const POLL_EVERY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));
/// Timeout for a query to a single name server.
const SERVER_MAX: Duration = Duration::from_secs(2);
/// Overall timeout for one discovery round, which can involve several DNS queries.
const LOOKUP_MAX: Duration = Duration::from_secs(8);

pub(super) async fn run(dns: &Dns, board: &DiscoveryHandle) {
    loop {
        let started = tokio::time::Instant::now();
        let found = tokio::time::timeout(LOOKUP_MAX, look_up(dns)).await;
        let found = found.unwrap_or_else(|_| Err("no name server answers".to_owned()));
        let ttl = found.as_ref().map_or(Duration::ZERO, |(_, ttl)| *ttl);
        board.record_lookup(match found {
            Ok((addresses, _)) => Ok(Lookup { addresses, blocker: None }),
            Err(why) => Err(format!(
                "DNS gives no answer for {}: {why}; see cluster.dns.server or /etc/resolv.conf",
                dns.name
            )),
        });
        pause(board, started, ttl.clamp(POLL_EVERY.0, POLL_EVERY.1)).await;
    }
}

/// Creates a non-caching DNS resolver. Unless name servers are configured explicitly, each call
/// rereads `/etc/resolv.conf`.
fn resolver(dns: &Dns) -> Result<TokioResolver, String> {
    let server = |address: &SocketAddr| {
        let mut server = NameServerConfig::udp_and_tcp(address.ip());
        server.connections.iter_mut().for_each(|one| one.port = address.port());
        server
    };
    let mut builder = if dns.servers.is_empty() {
        TokioResolver::builder_tokio()
            .map_err(|error| format!("/etc/resolv.conf: {error}; set cluster.dns.server"))?
    } else {
        let config = ResolverConfig::from_name_servers(dns.servers.iter().map(server).collect());
        TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
    };
    let options = builder.options_mut();
    (options.timeout, options.attempts, options.cache_size) = (SERVER_MAX, 1, 0);
    builder.build().map_err(|error| error.to_string())
}

/// Returns the addresses of the discovered nodes, and the shortest TTL among the DNS records.
async fn look_up(dns: &Dns) -> Result<(Vec<PeerAddress>, Duration), String> {
    let resolver = resolver(dns)?;
    let found = records(&resolver, &dns.name, dns.record).await?;
    let ttl = found.iter().map(|record| record.ttl).min().unwrap_or(0);
    let mut addresses = at_ports(&found, &dns.ports);
    let services = found.iter().filter_map(|record| {
        let RData::SRV(service) = &record.data else { return None };
        Some((service.target.to_ascii(), service.port))
    });
    let services: Vec<(String, u16)> = services.collect();
    if services.len() > ADDRESSES_MAX {
        return Err(format!("{} SRV records are more than {ADDRESSES_MAX}", services.len()));
    }
    // If one SRV target cannot be resolved, the lookup must still return the addresses of the
    // other targets.
    let targets = services.iter().map(|(name, _)| records(&resolver, name, dns.target_record));
    for ((name, port), found) in services.iter().zip(join_all(targets).await) {
        match at_ports(&found.unwrap_or_default(), &[*port]) {
            none if none.is_empty() => addresses.extend(addresses_of(name, &[*port])),
            some => addresses.extend(some),
        }
    }
    Ok((addresses, Duration::from_secs(ttl.into())))
}

/// Looks up the DNS records of the given type for a domain name. Returns an empty list if the
/// domain name does not exist.
async fn records(
    resolver: &TokioResolver,
    name: &str,
    kind: RecordType,
) -> Result<Vec<Record>, String> {
    // The strict parser refuses an underscore within a label, as in Swarm's `tasks.lora_tern`.
    let name = Name::from_str_relaxed(name).map_err(|error| error.to_string())?;
    match resolver.lookup(name, kind).await {
        Ok(lookup) => Ok(lookup.answers().to_vec()),
        Err(error) if error.is_no_records_found() => Ok(Vec::new()),
        Err(error) => Err(error.to_string()),
    }
}

/// Returns every combination of an IP address from the A and AAAA records with a port from `ports`.
fn at_ports(records: &[Record], ports: &[u16]) -> Vec<PeerAddress> {
    let hosts = records.iter().filter_map(|record| record.data.ip_addr());
    hosts.flat_map(|host| addresses_of(&host.to_string(), ports)).collect()
}
