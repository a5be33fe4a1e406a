//! A mock of the Kubernetes API server. The mock lists the pods of a service both as EndpointSlices
//! and as Endpoints. Port 443 serves HTTPS, and checks the service account's token and roles. Port
//! 8080 serves plain HTTP without authentication or authorization, like the "insecure port" of old
//! Kubernetes versions.
//!
//! Source: these files in github.com/kubernetes/kubernetes:
//! `pkg/controller/endpoint/endpoints_controller.go`, `staging/src/k8s.io/endpointslice/utils.go`
//! and `staging/src/k8s.io/apiserver/pkg/endpoints/handlers/responsewriters/errors.go`.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tests::namespaces::Network;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::manifests::{Manifests, items, name_of};
use super::output_of;

/// Shell script that creates the cluster's CA certificate `ca.crt` and three certificates for the
/// API server's address.
const CERTIFICATES: &str = r#"
new="openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
$new -subj /CN=kube-apiserver -addext "subjectAltName=IP:$0" -keyout server.key -out server.csr
printf '%s\n' [ca] default_ca=own [own] database=index new_certs_dir=. rand_serial=yes \
  default_md=sha256 policy=any unique_subject=no copy_extensions=copy [any] CN=optional >ca.conf
: >index
for ca in ca other; do $new -x509 -subj /CN=$ca -keyout $ca.key -out $ca.crt; done
sign="openssl ca -batch -notext -config ca.conf -preserveDN -in server.csr -startdate 200101000000Z"
$sign -cert ca.crt -keyfile ca.key -days 2 -out good.crt
$sign -cert ca.crt -keyfile ca.key -enddate 210101000000Z -out expired.crt
$sign -cert other.crt -keyfile other.key -days 2 -out foreign.crt
"#;
/// Maximum number of endpoints in one EndpointSlice, matching the default of the real Kubernetes
/// controller.
const SLICE_MAX: usize = 100;

/// The API server's record of a pod.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) name: String,
    pub(super) address: Ipv4Addr,
    pub(super) is_ready: bool,
}

/// The ways in which the mock API server can misbehave when it lists pods.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// The response lists no pods.
    Empty,
    /// The response lists 2,000 made-up pods.
    Crowd,
    /// The mock sends an infinitely long response body.
    Endless,
}

/// A request that the server has answered.
#[derive(Clone, Debug)]
pub(super) struct Served {
    pub(super) client: IpAddr,
    pub(super) path: String,
    pub(super) status: u16,
}

/// The state of the API server, which the test changes while the server runs.
pub(super) struct ApiServer {
    pub(super) manifests: Manifests,
    pub(super) pods: Vec<Listed>,
    /// The only service account token that the mock accepts.
    pub(super) token: &'static str,
    /// The certificate that the server presents: `good`, `expired`, or `foreign` (signed by a
    /// different CA).
    pub(super) certificate: &'static str,
    /// Whether the mock supports EndpointSlices. Kubernetes versions before 1.21 do not serve the
    /// `v1` EndpointSlice API.
    pub(super) has_slices: bool,
    /// The clients that receive a faulty response, with the fault for each client.
    pub(super) faults: BTreeMap<IpAddr, Fault>,
    pub(super) served: Vec<Served>,
}

/// Writes the certificates into a folder.
pub(super) fn make_certificates(folder: &Path) {
    let address = Network::hub().to_string();
    output_of(Command::new("sh").args(["-ec", CERTIFICATES, &address]).current_dir(folder));
}

/// Serves a connection to port 443 with a certificate from `folder`.
pub(super) fn serve_https(server: &Mutex<ApiServer>, folder: &Path, stream: TcpStream) {
    let file = folder.join(format!("{}.crt", server.lock().unwrap().certificate));
    let chain = vec![CertificateDer::from_pem_slice(&fs::read(file).unwrap()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(&fs::read(folder.join("server.key")).unwrap());
    #[expect(deprecated, reason = "the other provider adds a large C library to every build")]
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_single_cert(chain, key.unwrap()).unwrap());
    let Ok(client) = stream.peer_addr() else { return };
    let stream = StreamOwned::new(ServerConnection::new(config).unwrap(), stream);
    // Errors are ignored, because a client is allowed to close its connection at any time.
    let _ = serve(server, client.ip(), true, stream);
}

/// Serves a connection to port 8080.
pub(super) fn serve_http(server: &Mutex<ApiServer>, stream: TcpStream) {
    let _ = stream.peer_addr().and_then(|client| serve(server, client.ip(), false, stream));
}

fn serve(
    server: &Mutex<ApiServer>,
    client: IpAddr,
    checks: bool,
    stream: impl Read + Write,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let lines = stream.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else {
            return Ok(());
        };
        let headers = head.iter().filter_map(|line| line.split_once(": "));
        let mut given = headers.filter(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        let token = given.next().and_then(|(_, value)| value.strip_prefix("Bearer "));

        let mut server = server.lock().unwrap();
        let fault = server.faults.get(&client).copied();
        let answer = server.answer(path, checks.then_some(token.unwrap_or_default()), fault);
        let (status, body) = answer.map_or_else(|refusal| refusal, |body| (200, body));
        server.served.push(Served { client, path: path.to_owned(), status });
        drop(server);

        // The real Kubernetes API server uses chunked encoding for all but the shortest responses.
        let head = "Content-Type: application/json\r\nTransfer-Encoding: chunked";
        let chunk = |text: &str| format!("{:x}\r\n{text}\r\n", text.len());
        let out = stream.get_mut();
        out.write_all(format!("HTTP/1.1 {status} \r\n{head}\r\n\r\n").as_bytes())?;
        if matches!(fault, Some(Fault::Endless)) {
            let spaces = chunk(&" ".repeat(1 << 14));
            loop {
                out.write_all(spaces.as_bytes())?;
            }
        }
        out.write_all((chunk(&body.to_string()) + &chunk("")).as_bytes())?;
        out.flush()?;
    }
}

fn refusal(code: u16, reason: &str, message: &str) -> (u16, Value) {
    let status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
                        "message": message, "reason": reason, "code": code});
    (code, status)
}

impl ApiServer {
    /// Answers a GET request. `token` is `None` for requests to port 8080, which performs no
    /// authentication.
    fn answer(
        &self,
        target: &str,
        token: Option<&str>,
        fault: Option<Fault>,
    ) -> Result<Value, (u16, Value)> {
        if token.is_some_and(|token| token != self.token) {
            return Err(refusal(401, "Unauthorized", "Unauthorized"));
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let unknown = refusal(404, "NotFound", "the server could not find the requested resource");
        let (group, namespace, name) = match path.split('/').collect::<Vec<_>>()[1..] {
            ["api", "v1", "namespaces", namespace, "endpoints", name] => ("", namespace, name),
            [
                "apis",
                group @ "discovery.k8s.io",
                "v1",
                "namespaces",
                namespace,
                "endpointslices",
            ] => (group, namespace, ""),
            _ => return Err(unknown),
        };
        if token.is_some() {
            self.authorize(group, namespace, name)?;
        }
        let services = self.manifests.all("Service");
        let mut services = services.filter(|_| namespace == self.manifests.namespace);
        if group.is_empty() {
            let missing = || refusal(404, "NotFound", &format!("endpoints {name:?} not found"));
            let service = services.find(|service| name_of(service) == name).ok_or_else(missing)?;
            return Ok(self.endpoints(service, fault));
        }
        if !self.has_slices {
            return Err(unknown);
        }
        let selector = query.split('&').find_map(|pair| pair.strip_prefix("labelSelector="));
        let selector = selector.map(|text| text.replace("%2F", "/").replace("%3D", "="));
        let label = |service| format!("kubernetes.io/service-name={}", name_of(service));
        let services = services.filter(|one| selector.as_ref().is_none_or(|s| *s == label(one)));
        let slices: Vec<_> = services.flat_map(|service| self.slices(service, fault)).collect();
        Ok(json!({"kind": "EndpointSliceList", "apiVersion": "discovery.k8s.io/v1",
                  "metadata": {"resourceVersion": "1"}, "items": slices}))
    }

    /// Checks that the pods' service account has a role that permits the request. For a request to
    /// list EndpointSlices, pass an empty `name`. With an empty `name`, the service account needs
    /// permission to list EndpointSlices. With any other `name`, the service account needs
    /// permission to read the Kubernetes Endpoints object of that name.
    fn authorize(&self, group: &str, namespace: &str, name: &str) -> Result<(), (u16, Value)> {
        let (verb, resource, what) = match name {
            "" => ("list", "endpointslices", format!("endpointslices.{group}")),
            name => ("get", "endpoints", format!("endpoints {name:?}")),
        };
        let manifests = &self.manifests;
        let account = manifests.pod()["serviceAccountName"].as_str().unwrap_or("default");
        let has = |list: &Value, item: Value| items(list).contains(&item);
        let is_bound = |role: &&Value| {
            manifests.all("RoleBinding").any(|binding| {
                binding["roleRef"]["name"] == name_of(role)
                    && has(&binding["subjects"], json!({"kind": "ServiceAccount", "name": account}))
            })
        };
        let allows = |rule: &Value| {
            has(&rule["apiGroups"], json!(group))
                && has(&rule["resources"], json!(resource))
                && has(&rule["verbs"], json!(verb))
                && rule.get("resourceNames").is_none_or(|names| has(names, json!(name)))
        };
        let roles = manifests.all("Role").filter(is_bound);
        let own = manifests.namespace;
        if namespace == own && roles.flat_map(|role| items(&role["rules"])).any(allows) {
            return Ok(());
        }
        let message = format!(
            "{what} is forbidden: User \"system:serviceaccount:{own}:{account}\" cannot {verb} \
             resource {resource:?} in API group {group:?} in the namespace {namespace:?}"
        );
        Err(refusal(403, "Forbidden", &message))
    }

    /// Returns the pods of a service. Each pod comes with a flag that is `true` if Kubernetes
    /// reports the pod as ready.
    pub(super) fn behind(&self, service: &Value, fault: Option<Fault>) -> Vec<(Listed, bool)> {
        let absent = |number: u32| Listed {
            name: format!("absent-{number}"),
            address: Ipv4Addr::from_bits(Ipv4Addr::new(10, 214, 0, 1).to_bits() + number),
            is_ready: true,
        };
        let pods = match fault {
            None if self.manifests.is_selected_by(&service["spec"]["selector"]) => {
                self.pods.clone()
            }
            Some(Fault::Crowd) => (0..2_000).map(absent).collect(),
            _ => Vec::new(),
        };
        let publishes_all = service["spec"]["publishNotReadyAddresses"] == true;
        pods.into_iter().map(|pod| (pod.clone(), pod.is_ready || publishes_all)).collect()
    }

    /// Returns whether the given Kubernetes service assigns host names to the pods behind it. In
    /// Kubernetes, a StatefulSet's pods get DNS host names only under the service that is named in
    /// the `serviceName` field.
    pub(super) fn names_hosts(&self, service: &Value) -> bool {
        self.manifests.workload()["spec"]["serviceName"] == name_of(service)
    }

    /// Adds the pod's machine, name and hostname to `address`, the JSON entry that represents the
    /// pod in the response. These fields are the same in Endpoints and in EndpointSlices.
    fn described(&self, service: &Value, pod: &Listed, mut address: Value) -> Value {
        let namespace = self.manifests.namespace;
        address["nodeName"] = json!("machine");
        address["targetRef"] = json!({"kind": "Pod", "namespace": namespace, "name": pod.name});
        if self.names_hosts(service) {
            address["hostname"] = json!(pod.name);
        }
        address
    }

    fn ports(&self, service: &Value) -> Value {
        let port = |port: &Value| {
            let target = self.manifests.port(port.get("targetPort").unwrap_or(&port["port"]));
            let protocol = port["protocol"].as_str().unwrap_or("TCP");
            json!({"name": port["name"], "port": target, "protocol": protocol})
        };
        items(&service["spec"]["ports"]).iter().map(port).collect()
    }

    fn endpoints(&self, service: &Value, fault: Option<Fault>) -> Value {
        let metadata = json!({"name": name_of(service), "namespace": self.manifests.namespace});
        let mut answer = json!({"kind": "Endpoints", "apiVersion": "v1", "metadata": metadata});
        let mut lists: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        for (pod, is_ready) in self.behind(service, fault) {
            let list = lists.entry(if is_ready { "addresses" } else { "notReadyAddresses" });
            list.or_default().push(self.described(service, &pod, json!({"ip": pod.address})));
        }
        // The real Kubernetes API server omits empty lists.
        if !lists.is_empty() {
            answer["subsets"] = json!([lists]);
            answer["subsets"][0]["ports"] = self.ports(service);
        }
        answer
    }

    fn slices(&self, service: &Value, fault: Option<Fault>) -> Vec<Value> {
        let endpoint = |(pod, ready): &(Listed, bool)| {
            let conditions = json!({"ready": ready, "serving": pod.is_ready, "terminating": false});
            let endpoint = json!({"addresses": [pod.address], "conditions": conditions});
            self.described(service, pod, endpoint)
        };
        let slice = |number: usize, endpoints: Value, ports: Value| {
            let (name, namespace) = (name_of(service), self.manifests.namespace);
            let metadata = json!({"name": format!("{name}-{number}"), "namespace": namespace,
                                  "labels": {"kubernetes.io/service-name": name}});
            json!({"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints,
                   "ports": ports})
        };
        let pods = self.behind(service, fault);
        if pods.is_empty() {
            // A Kubernetes service without pods has a single EndpointSlice, in which `endpoints`
            // and `ports` are null.
            return vec![slice(0, Value::Null, Value::Null)];
        }
        let full = |(number, pods): (usize, &[(Listed, bool)])| {
            slice(number, pods.iter().map(endpoint).collect(), self.ports(service))
        };
        pods.chunks(SLICE_MAX).enumerate().map(full).collect()
    }
}
