//! Discovers nodes from the endpoints of a Kubernetes service.
//!
//! Discovery also returns pods that Kubernetes has not yet marked as ready. A Tern pod becomes
//! ready only after it is a cluster member. If discovery listed only ready pods, the first pods
//! could never find each other to form a cluster.
//!
//! Sources: `discovery/v1/types.go` in the kubernetes/api repository; for the settings and the name
//! formats, `src/ekka_cluster_k8s.erl` in the emqx/ekka repository.

use std::time::Duration;

use client::http::HttpRequest;
use cluster::discovery::Lookup;
use host::membership::discovery::DiscoveryHandle;
use hyper::{Method, StatusCode};
use serde_json::Value;

use super::fetch::{HttpResponse, Origin, Trust, send};
use super::{addresses_of, pause};

/// The folder in which Kubernetes mounts the service account token, the name of the pod's
/// namespace, and the Kubernetes CA certificate.
pub(crate) const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Interval at which a cluster member polls the Kubernetes API.
const POLL_EVERY: Duration = Duration::from_secs(5);

/// Selects whether Tern connects to a discovered pod by IP address or by DNS name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Addressing {
    /// Use the pod's IP address.
    Ip,
    /// Use a DNS name that consists of the pod's IP address, written with dashes, followed by the
    /// given domain.
    Dashed(String),
    /// Use a DNS name that consists of the pod's host name followed by the given domain.
    Hostname(String),
}

/// The `cluster.k8s.*` settings.
#[derive(Clone, Debug)]
pub(crate) struct K8s {
    pub(crate) server: Origin,
    pub(crate) trust: Trust,
    /// The file that contains the bearer token; `None` to send no token.
    pub(crate) token_file: Option<String>,
    pub(crate) namespace: String,
    pub(crate) service: String,
    pub(crate) addressing: Addressing,
    /// Whether nodes reach each other over IPv6. A dual-stack service lists each pod twice, once
    /// for IPv4 and once for IPv6.
    pub(crate) is_ipv6: bool,
    /// The peer ports to try on each pod.
    pub(crate) ports: Vec<u16>,
}

/// The IP address and the host name of a pod.
type Pod<'a> = (&'a str, Option<&'a str>);

impl K8s {
    pub(super) async fn run(&self, board: &DiscoveryHandle) {
        loop {
            let started = tokio::time::Instant::now();
            board.record_lookup(self.list().await.map_err(|why| format!("{}: {why}", self.server)));
            pause(board, started, POLL_EVERY).await;
        }
    }

    async fn get(&self, path: &str) -> Result<HttpResponse, String> {
        // Kubernetes rotates the token before it expires, so reread the token file for each
        // request.
        let read = |file: &String| match std::fs::read_to_string(file) {
            Ok(token) => Ok(format!("Bearer {}", token.trim())),
            Err(error) => Err(format!("cannot read the token in {file}: {error}")),
        };
        let token = self.token_file.as_ref().map(read).transpose()?;
        let request =
            HttpRequest { method: Method::GET, path, authorization: token.as_deref(), body: None };
        send(&self.server, &self.trust, request).await
    }

    /// Queries Kubernetes for the service's EndpointSlices. Falls back to the Endpoints resource if
    /// Kubernetes is too old to support EndpointSlices, this pod lacks permission to list them, or
    /// the service has no EndpointSlices.
    async fn list(&self) -> Result<Lookup, String> {
        let Self { namespace, service, .. } = self;
        let slices = format!(
            "/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices\
             ?labelSelector=kubernetes.io%2Fservice-name%3D{service}"
        );
        let slices = self.get(&slices).await?;
        let has_slices = ![StatusCode::FORBIDDEN, StatusCode::NOT_FOUND].contains(&slices.status);
        if has_slices {
            let list = slices.success()?;
            if each(&list["items"]).next().is_some() {
                return self.finding(each(&list["items"]).flat_map(pods_of_slice));
            }
        }
        let found =
            self.get(&format!("/api/v1/namespaces/{namespace}/endpoints/{service}")).await?;
        match found.status {
            StatusCode::FORBIDDEN if !has_slices => Err(format!(
                "this pod may not read the endpoints in the namespace {namespace}: give its \
                 service account a Role that may list endpointslices, or get endpoints"
            )),
            StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => Err(format!(
                "there is no service {service} in the namespace {namespace}: see \
                 cluster.k8s.service_name and cluster.k8s.namespace"
            )),
            _ => self.finding(each(&found.success()?["subsets"]).flat_map(pods_of_subset)),
        }
    }

    fn finding<'a>(&self, pods: impl Iterator<Item = Pod<'a>>) -> Result<Lookup, String> {
        let (pods, others): (Vec<Pod<'_>>, Vec<_>) =
            pods.partition(|(ip, _)| ip.contains(':') == self.is_ipv6);
        if let ([], [(ip, _), ..]) = (&pods[..], &others[..]) {
            return Err(format!(
                "the pods have addresses like {ip:?}: node.proto_dist must be inet_tcp for IPv4, \
                 and inet6_tcp for IPv6"
            ));
        }
        let host = |(ip, hostname): Pod<'_>| match (&self.addressing, hostname) {
            (Addressing::Dashed(domain), _) => format!("{}.{domain}", ip.replace(['.', ':'], "-")),
            (Addressing::Hostname(domain), Some(hostname)) => format!("{hostname}.{domain}"),
            // The pods of a Deployment have no host name in DNS.
            (Addressing::Ip | Addressing::Hostname(_), _) => ip.to_owned(),
        };
        let addresses = pods.into_iter().flat_map(|pod| addresses_of(&host(pod), &self.ports));
        Ok(Lookup { addresses: addresses.collect(), blocker: None })
    }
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
