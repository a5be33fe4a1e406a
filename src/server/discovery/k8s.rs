//! Finds nodes by the endpoints of a Kubernetes service.
//!
//! The node reads endpoints that are not ready, too. A pod becomes ready only as a member of a
//! cluster, so pods that waited for ready pods would never start.
//!
//! Sources: `discovery/v1/types.go` of repository kubernetes/api; `src/ekka_cluster_k8s.erl` of
//! repository emqx/ekka for the settings and the form of the names.

use std::time::Duration;

use cluster::discovery::Finding;
use host::discovery::Board;
use hyper::{Method, StatusCode};
use serde_json::Value;

use super::fetch::{Answer, Origin, Question, Trust, ask};
use super::{addresses_of, pause};

/// The folder in which Kubernetes gives a pod its token, its namespace and the cluster's authority.
pub(crate) const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Time between two questions of a member.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// How a node addresses a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Addressing {
    /// By its IP address.
    Ip,
    /// By its IP address with dashes, in this domain.
    Dashed(String),
    /// By its host name, in this domain.
    Hostname(String),
}

/// The settings `cluster.k8s.*`.
#[derive(Clone, Debug)]
pub(crate) struct K8s {
    pub(crate) server: Origin,
    pub(crate) trust: Trust,
    /// File with the bearer token; `None` to send no token.
    pub(crate) token_file: Option<String>,
    pub(crate) namespace: String,
    pub(crate) service: String,
    pub(crate) addressing: Addressing,
    /// Whether nodes reach each other over IPv6. A service with both families lists each pod twice.
    pub(crate) is_ipv6: bool,
    /// Ports at which nodes listen.
    pub(crate) ports: Vec<u16>,
}

/// The IP address and the host name of a pod.
type Pod<'a> = (&'a str, Option<&'a str>);

impl K8s {
    pub(super) async fn run(&self, board: &Board) {
        loop {
            let asked = tokio::time::Instant::now();
            board.post(self.list().await.map_err(|why| format!("{}: {why}", self.server)));
            pause(board, asked, ASK_EVERY).await;
        }
    }

    async fn get(&self, path: &str) -> Result<Answer, String> {
        // Kubernetes replaces the token before it expires, so each request reads the file.
        let read = |file: &String| match std::fs::read_to_string(file) {
            Ok(token) => Ok(format!("Bearer {}", token.trim())),
            Err(error) => Err(format!("cannot read the token in {file}: {error}")),
        };
        let token = self.token_file.as_ref().map(read).transpose()?;
        let question =
            Question { method: Method::GET, path, authorization: token.as_deref(), body: None };
        ask(&self.server, &self.trust, question).await
    }

    /// Asks for the EndpointSlices of the service. Asks for its Endpoints if the server is too old
    /// for slices, if the pod may not list them, or if there are none.
    async fn list(&self) -> Result<Finding, String> {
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

    fn finding<'a>(&self, pods: impl Iterator<Item = Pod<'a>>) -> Result<Finding, String> {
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
        Ok(Finding { addresses: addresses.collect(), obstacle: None })
    }
}

/// Returns the items of a JSON list. Kubernetes writes an empty list as null, or leaves it out.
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
