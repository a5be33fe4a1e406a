//! Discovers nodes from the endpoints of a Kubernetes service.
//!
//! Discovery also returns pods that Kubernetes has not yet marked as ready. A Tern pod becomes
//! ready only after it is a cluster member. If discovery listed only ready pods, the first pods
//! could never find each other to form a cluster.
//!
//! Sources: `discovery/v1/types.go` in the kubernetes/api repository; for the settings and the name
//! formats, `src/ekka_cluster_k8s.erl` in the emqx/ekka repository.

use std::time::Duration;

use cluster::discovery::Lookup;
use host::membership::discovery::DiscoveryHandle;
use http_client::HttpRequest;
use hyper::{Method, StatusCode};
use serde_json::Value;
use settings::discovery::{Addressing, K8s};

use super::fetch::{HttpResponse, send};
use super::{addresses_of, pause};

/// Interval at which a cluster member polls the Kubernetes API.
const POLL_EVERY: Duration = Duration::from_secs(5);

/// The IP address and the host name of a pod.
type Pod<'a> = (&'a str, Option<&'a str>);

pub(super) async fn run(k8s: &K8s, board: &DiscoveryHandle) {
    loop {
        let started = tokio::time::Instant::now();
        board.record_lookup(list(k8s).await.map_err(|why| format!("{}: {why}", k8s.server)));
        pause(board, started, POLL_EVERY).await;
    }
}

async fn get(k8s: &K8s, path: &str) -> Result<HttpResponse, String> {
    // Kubernetes rotates the token before it expires, so reread the token file for each
    // request.
    let read = |file: &String| match std::fs::read_to_string(file) {
        Ok(token) => Ok(format!("Bearer {}", token.trim())),
        Err(error) => Err(format!("cannot read the token in {file}: {error}")),
    };
    let token = k8s.token_file.as_ref().map(read).transpose()?;
    let request =
        HttpRequest { method: Method::GET, path, authorization: token.as_deref(), body: None };
    send(&k8s.server, &k8s.trust, request).await
}

/// Queries Kubernetes for the service's EndpointSlices. Falls back to the Endpoints resource if
/// Kubernetes is too old to support EndpointSlices, this pod lacks permission to list them, or
/// the service has no EndpointSlices.
async fn list(k8s: &K8s) -> Result<Lookup, String> {
    let K8s { namespace, service, .. } = k8s;
    let slices = format!(
        "/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices\
         ?labelSelector=kubernetes.io%2Fservice-name%3D{service}"
    );
    let slices = get(k8s, &slices).await?;
    let has_slices = ![StatusCode::FORBIDDEN, StatusCode::NOT_FOUND].contains(&slices.status);
    if has_slices {
        let list = slices.success()?;
        if each(&list["items"]).next().is_some() {
            return finding(k8s, each(&list["items"]).flat_map(pods_of_slice));
        }
    }
    let found = get(k8s, &format!("/api/v1/namespaces/{namespace}/endpoints/{service}")).await?;
    match found.status {
        StatusCode::FORBIDDEN if !has_slices => Err(format!(
            "this pod may not read the endpoints in the namespace {namespace}: give its \
             service account a Role that may list endpointslices, or get endpoints"
        )),
        StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => Err(format!(
            "there is no service {service} in the namespace {namespace}: see \
             cluster.k8s.service_name and cluster.k8s.namespace"
        )),
        _ => finding(k8s, each(&found.success()?["subsets"]).flat_map(pods_of_subset)),
    }
}

fn finding<'a>(k8s: &K8s, pods: impl Iterator<Item = Pod<'a>>) -> Result<Lookup, String> {
    let (pods, others): (Vec<Pod<'_>>, Vec<_>) =
        pods.partition(|(ip, _)| ip.contains(':') == k8s.is_ipv6);
    if let ([], [(ip, _), ..]) = (&pods[..], &others[..]) {
        return Err(format!(
            "the pods have addresses like {ip:?}: node.proto_dist must be inet_tcp for IPv4, \
             and inet6_tcp for IPv6"
        ));
    }
    let host = |(ip, hostname): Pod<'_>| match (&k8s.addressing, hostname) {
        (Addressing::Dashed(domain), _) => format!("{}.{domain}", ip.replace(['.', ':'], "-")),
        (Addressing::Hostname(domain), Some(hostname)) => format!("{hostname}.{domain}"),
        // The pods of a Deployment have no host name in DNS.
        (Addressing::Ip | Addressing::Hostname(_), _) => ip.to_owned(),
    };
    let addresses = pods.into_iter().flat_map(|pod| addresses_of(&host(pod), &k8s.ports));
    Ok(Lookup { addresses: addresses.collect(), blocker: None })
}

/// Returns the items of a JSON array. Kubernetes encodes an empty array as null, or omits the
/// field.
fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn pods_of_slice(slice: &Value) -> impl Iterator<Item = Pod<'_>> {
    each(&slice["endpoints"])
        .filter_map(|one| Some((one["addresses"][0].as_str()?, one["hostname"].as_str())))
}

fn pods_of_subset(subset: &Value) -> impl Iterator<Item = Pod<'_>> {
    let all = each(&subset["addresses"]).chain(each(&subset["notReadyAddresses"]));
    all.filter_map(|one| Some((one["ip"].as_str()?, one["hostname"].as_str())))
}
