//! A mock of a Kubernetes cluster. The mock starts the pods of a StatefulSet or a Deployment, and
//! runs their probes. Pods can discover each other through the mock's API server, or through DNS
//! (dnsmasq). Each service's virtual IP address forwards TCP connections to the pods, but no UDP
//! traffic. The mock manages the pods only while a test is waiting in [`Kubernetes::until`].
//!
//! The mock Kubernetes cluster probes its pods more often than the manifests specify. Its DNS
//! records have a TTL of one second.
//!
//! Source: github.com/kubernetes/kubernetes, `pkg/controller/statefulset/stateful_set_control.go`;
//! the page "DNS for Services and Pods" in the Kubernetes documentation.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serde_json::Value;
use tests::eventually;
use tests::namespaces::Network;

use super::api_server::{self, ApiServer, Listed};
use super::image::Image;
use super::manifests::{Manifests, items, name_of};
use super::pod::{Machines, Pod};

/// Number of IP addresses that are available for pods. No address is used twice.
const ADDRESSES: u8 = 7;
/// Time between two rounds of probes.
const ROUND: Duration = Duration::from_millis(100);
/// Maximum time to wait for a condition. A wait usually takes only a few seconds, but can take much
/// longer on a busy machine.
const WAIT_MAX: Duration = Duration::from_secs(90);

/// A running mock Kubernetes cluster. Dropping this value stops all pods and servers.
pub(super) struct Kubernetes {
    pub(super) pods: Vec<Pod>,
    pub(super) manifests: Manifests,
    pub(super) image: Arc<Image>,
    api: Arc<Mutex<ApiServer>>,
    dns: Child,
    names: String,
    started: u8,
    listeners: Vec<SocketAddr>,
    has_ended: Arc<AtomicBool>,
    network: Network,
    folder: tempfile::TempDir,
}

/// Applies manifests and runs a test.
pub(super) fn run(manifests: Manifests, test: impl FnOnce(&mut Kubernetes) + Send) {
    let network = Network::build(ADDRESSES);
    // The test runs in its own thread, because a thread that has entered the test's network
    // namespace stays in it.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            network.enter();
            test(&mut Kubernetes::start(network, manifests));
        });
    });
}

impl Kubernetes {
    fn start(network: Network, manifests: Manifests) -> Self {
        let (folder, image) = (tempfile::tempdir().unwrap(), Image::shared());
        let path = folder.path().to_owned();
        for inner in ["names", "account"] {
            fs::create_dir(path.join(inner)).unwrap();
        }
        api_server::make_certificates(&path);
        fs::copy(path.join("ca.crt"), path.join("account/ca.crt")).unwrap();
        fs::write(path.join("account/namespace"), manifests.namespace).unwrap();
        let dns = Command::new("/usr/sbin/dnsmasq")
            .args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"])
            .args(["--local=/cluster.local/", "--local-ttl=1"])
            .arg(format!("--hostsdir={}", path.join("names").display()))
            .stderr(Stdio::null())
            .spawn()
            .expect("the Debian package dnsmasq-base is installed");
        let api = Arc::new(Mutex::new(ApiServer {
            manifests: manifests.clone(),
            pods: Vec::new(),
            token: "first",
            certificate: "good",
            has_slices: true,
            faults: BTreeMap::new(),
            served: Vec::new(),
        }));
        let mut this = Self {
            pods: Vec::new(),
            manifests,
            image,
            api: Arc::clone(&api),
            dns,
            names: String::new(),
            started: 0,
            listeners: Vec::new(),
            has_ended: Arc::default(),
            network,
            folder,
        };
        this.give_token("first");
        let (hub, plain) = (Network::hub(), Arc::clone(&api));
        this.listen((hub, 443), move |stream| api_server::serve_https(&api, &path, stream));
        this.listen((hub, 8080), move |stream| api_server::serve_http(&plain, stream));
        this.balance();
        eventually("dnsmasq listens", WAIT_MAX, || TcpStream::connect((hub, 53)).ok());
        this
    }

    /// Listens on the given address, and serves each connection in its own thread.
    fn listen(&mut self, at: (Ipv4Addr, u16), serve: impl Fn(TcpStream) + Send + Sync + 'static) {
        let (listener, has_ended) = (TcpListener::bind(at).unwrap(), Arc::clone(&self.has_ended));
        self.listeners.push(at.into());
        let serve = Arc::new(serve);
        std::thread::spawn(move || {
            let streams = listener.incoming().flatten();
            for stream in streams.take_while(|_| !has_ended.load(Ordering::SeqCst)) {
                let serve = Arc::clone(&serve);
                std::thread::spawn(move || serve(stream));
            }
        });
    }

    /// Listens on each service's virtual IP address, and forwards incoming connections to the
    /// service's ready pods in round-robin order.
    fn balance(&mut self) {
        let manifests = self.manifests.clone();
        for (service, address) in manifests.services() {
            let Some(address) = address else { continue };
            for port in items(&service["spec"]["ports"]).iter().filter(|p| p["protocol"] != "UDP") {
                let target = manifests.port(port.get("targetPort").unwrap_or(&port["port"]));
                let (api, service) = (Arc::clone(&self.api), service.clone());
                let turn = AtomicUsize::new(0);
                self.listen((address, manifests.port(&port["port"])), move |client| {
                    let pods = api.lock().unwrap().behind(&service, None);
                    let mut ready = pods.iter().filter(|(_, is_ready)| *is_ready).cycle();
                    let pod = ready.nth(turn.fetch_add(1, Ordering::Relaxed));
                    let server = pod.map(|(pod, _)| TcpStream::connect((pod.address, target)));
                    if let Some(Ok(server)) = server {
                        std::thread::scope(|scope| {
                            scope.spawn(|| pass(&client, &server));
                            pass(&server, &client);
                        });
                    }
                });
            }
        }
    }

    pub(super) fn api(&self) -> MutexGuard<'_, ApiServer> {
        self.api.lock().unwrap()
    }

    /// Atomically replaces the service account token in the pods, as a kubelet does.
    pub(super) fn give_token(&self, token: &str) {
        self.replace("account/token", token);
    }

    fn replace(&self, file: &str, text: &str) {
        let new = self.folder.path().join("new");
        fs::write(&new, text).unwrap();
        fs::rename(new, self.folder.path().join(file)).unwrap();
    }

    /// Runs the mock's control loop until the given condition is true. The loop starts pods, runs
    /// their health probes, and updates the API server and DNS. The test fails if a pod exits
    /// before the condition is true.
    pub(super) fn until(&mut self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let since = Instant::now();
        loop {
            self.create_pods();
            self.pods.iter_mut().for_each(|pod| pod.probe(&self.manifests));
            self.publish();
            let ended = self.pods.iter_mut().find_map(Pod::ended);
            if holds(self) {
                return;
            }
            assert_eq!(ended, None, "{what}: a pod has ended");
            if since.elapsed() > WAIT_MAX {
                let seen = |pod: &Pod| format!("{}\n{}\n", pod.discovery(), pod.get(CLUSTER));
                panic!("{what}: not in time\n{}", self.pods.iter().map(seen).collect::<String>());
            }
            std::thread::sleep(ROUND);
        }
    }

    /// Waits until a condition holds for each pod.
    pub(super) fn until_each(&mut self, what: &str, holds: impl Fn(&Pod) -> bool) {
        self.until(what, |this| this.pods.iter().all(&holds));
    }

    /// Waits until all pods are ready and have formed a single Tern cluster. Every pod must be a
    /// voter, and there must be no other voters. Returns the id of the cluster. The test fails if
    /// two pods are in different clusters at any time.
    pub(super) fn until_one_cluster(&mut self) -> Value {
        let mut first = Value::Null;
        self.until("one cluster of all pods", |this| {
            let views: Vec<_> = this.pods.iter().map(|pod| pod.get(CLUSTER)).collect();
            // A node learns the cluster id only when it applies the first entry of the Raft log.
            for view in views.iter().filter(|view| !view.is_null() && view["clusterId"] != "") {
                if first.is_null() {
                    first = view["clusterId"].clone();
                }
                assert_eq!(view["clusterId"], first, "there are two clusters");
            }
            let is_member = |view: &Value, pod: &Pod| {
                items(&view["members"]).iter().any(|member| {
                    member["address"] == format!("{}:6900", pod.address)
                        && (member["status"] == "up" && member["running"] == true)
                        && member["votes"] == true
                })
            };
            let is_whole = |view: &Value| {
                view["quorum"] == true
                    && items(&view["members"]).len() == this.replicas()
                    && this.pods.iter().filter(|pod| is_member(view, pod)).count()
                        == this.replicas()
            };
            this.pods.iter().all(|pod| pod.is_ready) && views.iter().all(is_whole)
        });
        first
    }

    /// Deletes all pods. Each pod must exit successfully within its termination grace period.
    pub(super) fn delete_pods(&mut self) {
        let grace = self.manifests.pod()["terminationGracePeriodSeconds"].as_u64().unwrap_or(30);
        self.pods.iter().for_each(Pod::terminate);
        for mut pod in self.pods.drain(..) {
            let status = eventually("the pod ends", Duration::from_secs(grace), || pod.ended());
            assert!(status.success(), "{status}");
            // Make the deleted pod's IP address unreachable.
            self.network.cable(pod.address.octets()[3], false);
        }
    }

    fn replicas(&self) -> usize {
        self.manifests.workload()["spec"]["replicas"].as_u64().unwrap().try_into().unwrap()
    }

    /// Starts any missing pods, until the StatefulSet or Deployment has the requested number of
    /// replicas.
    fn create_pods(&mut self) {
        let (workload, folder) = (self.manifests.workload(), self.folder.path());
        let in_order = workload["kind"] == "StatefulSet"
            && workload["spec"]["podManagementPolicy"] != "Parallel";
        let account = &folder.join("account");
        let machines = Machines { network: &self.network, image: &self.image, folder, account };
        for ordinal in 0..self.replicas() {
            let name = format!("{}-{ordinal}", name_of(workload));
            if !self.pods.iter().any(|pod| pod.name == name) {
                self.started += 1;
                self.pods.push(Pod::start(&machines, &self.manifests, &name, self.started));
            }
            if in_order && !self.pods.iter().all(|pod| pod.is_ready) {
                return;
            }
        }
    }

    /// Updates the mock API server's pod list and the DNS records to match the running pods.
    fn publish(&mut self) {
        let (mut api, namespace) = (self.api.lock().unwrap(), self.manifests.namespace);
        let listed = |pod: &Pod| Listed {
            name: pod.name.clone(),
            address: pod.address,
            is_ready: pod.is_ready,
        };
        api.pods = self.pods.iter().map(listed).collect();
        let mut names = String::new();
        for Listed { address, .. } in &api.pods {
            let dashed = address.to_string().replace('.', "-");
            names += &format!("{address} {dashed}.{namespace}.pod.cluster.local\n");
        }
        for (service, address) in self.manifests.services() {
            let domain = format!("{}.{namespace}.svc.cluster.local", name_of(service));
            if let Some(address) = address {
                names += &format!("{address} {domain}\n");
                continue;
            }
            for (pod, _) in api.behind(service, None).iter().filter(|(_, is_ready)| *is_ready) {
                names += &format!("{} {domain}\n", pod.address);
                if api.names_hosts(service) {
                    names += &format!("{} {}.{domain}\n", pod.address, pod.name);
                }
            }
        }
        if names != self.names {
            self.replace("names/hosts", &names);
            self.names = names;
        }
    }
}

/// The API endpoint at which a node reports the status of its cluster.
pub(super) const CLUSTER: &str = "/api/v1/cluster";

/// Copies data in one direction of a connection until the sender closes it.
fn pass(mut from: &TcpStream, mut to: &TcpStream) {
    let _ = std::io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        let _ = self.dns.kill();
        let _ = self.dns.wait();
        self.has_ended.store(true, Ordering::SeqCst);
        // Connect to each listener to wake its thread, so that the thread can exit.
        self.listeners.iter().for_each(|address| drop(TcpStream::connect(address)));
    }
}
