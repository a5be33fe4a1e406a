//! Runs the container image with the manifest `deploy/kubernetes/api.yaml`, in which the nodes
//! discover each other through the Kubernetes API server.

use serde_json::json;
use tests::namespaces::Network;

use super::api_server::Fault;
use super::kubernetes::{CLUSTER, Kubernetes, run};
use super::manifests::{Manifests, items};
use super::output_of;
use super::pod::Pod;

/// Returns the manifests from `api.yaml`, with `publishNotReadyAddresses` turned off for the
/// service `tern-nodes`. With `publishNotReadyAddresses` off, the service lists starting pods as
/// not ready, and the nodes must discover each other anyway.
///
/// * `resource`: the only type of Kubernetes resource that the pods are allowed to read.
fn not_ready_and_only(resource: &str) -> Manifests {
    let mut manifests = Manifests::shipped("api.yaml");
    manifests.edit("Service", "tern-nodes")["spec"]["publishNotReadyAddresses"] = json!(false);
    let rules = manifests.edit("Role", "tern")["rules"].as_array_mut().unwrap();
    rules.retain(|rule| rule["resources"][0] == resource);
    manifests
}

/// Waits until the cluster has formed and the first node has tried to connect to every pod. The
/// callback `host` maps each pod to the host name or IP address that the node is expected to
/// connect to.
fn forms_by(kubernetes: &mut Kubernetes, host: impl Fn(&Pod) -> String) {
    kubernetes.until_one_cluster();
    kubernetes.until("the names of all pods", |kubernetes| {
        let status = kubernetes.pods[0].discovery();
        let is_tried = |pod| {
            let address = format!("{}:6900", host(pod));
            items(&status["attempts"]).iter().any(|attempt| attempt["address"] == address)
        };
        status["kind"] == "k8s" && status["error"].is_null() && kubernetes.pods.iter().all(is_tried)
    });
}

/// Returns whether the mock API server has sent the given HTTP status in response to a request for
/// the given resource.
fn has_served(kubernetes: &Kubernetes, resource: &str, status: u16) -> bool {
    kubernetes.api().served.iter().any(|one| one.path.contains(resource) && one.status == status)
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn by_ip_from_slices_of_pods_that_are_not_ready() {
    run(not_ready_and_only("endpointslices"), |kubernetes| {
        forms_by(kubernetes, |pod| pod.address.to_string());
        assert!(has_served(kubernetes, "/endpointslices?labelSelector=", 200));
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn by_dns_from_endpoints_of_pods_that_are_not_ready() {
    let mut manifests = not_ready_and_only("endpoints");
    manifests.set("TERN_CLUSTER__K8S__ADDRESS_TYPE", "dns");
    run(manifests, |kubernetes| {
        let dashed = |pod: &Pod| pod.address.to_string().replace('.', "-");
        forms_by(kubernetes, |pod| format!("{}.lora.pod.cluster.local", dashed(pod)));
        assert!(has_served(kubernetes, "/endpointslices", 403));
        assert!(has_served(kubernetes, "/endpoints/tern-nodes", 200));
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn by_hostname() {
    let mut manifests = Manifests::shipped("api.yaml");
    manifests.set("TERN_CLUSTER__K8S__ADDRESS_TYPE", "hostname");
    run(manifests, |kubernetes| {
        forms_by(kubernetes, |pod| format!("{}.tern-nodes.lora.svc.cluster.local", pod.name));
    });
}

/// Waits until every pod reports a discovery error that contains the given text. The test fails if
/// a pod becomes ready during the wait.
fn fails_with(kubernetes: &mut Kubernetes, text: &str) {
    kubernetes.until_each(text, |pod| {
        assert!(!pod.is_ready, "{text}");
        pod.discovery()["error"].as_str().is_some_and(|error| error.to_lowercase().contains(text))
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn bad_certificates_are_refused_and_a_new_token_is_used() {
    run(Manifests::shipped("api.yaml"), |kubernetes| {
        kubernetes.api().certificate = "foreign";
        fails_with(kubernetes, "certificate");
        kubernetes.api().certificate = "expired";
        fails_with(kubernetes, "expired");
        assert!(kubernetes.api().served.is_empty(), "a token went to a server without proof");
        kubernetes.api().token = "second";
        kubernetes.api().certificate = "good";
        fails_with(kubernetes, "401");
        kubernetes.give_token("second");
        kubernetes.until_one_cluster();
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn an_account_without_a_role_is_told_what_it_lacks() {
    let mut manifests = not_ready_and_only("pods");
    manifests.edit("StatefulSet", "tern")["spec"]["replicas"] = json!(1);
    run(manifests, |kubernetes| fails_with(kubernetes, "service account a role"));
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn huge_and_empty_answers_do_not_disturb_a_running_cluster() {
    run(Manifests::shipped("api.yaml"), |kubernetes| {
        let cluster = kubernetes.until_one_cluster();
        let members = |kubernetes: &Kubernetes| {
            let view = kubernetes.pods[0].get(CLUSTER);
            let identity = |member: &serde_json::Value| json!([member["nodeId"], member["boot"]]);
            items(&view["members"]).iter().map(identity).collect::<Vec<_>>()
        };
        let before = members(kubernetes);
        let clients = kubernetes.pods.iter().map(|pod| pod.address.into());
        let mut api = kubernetes.api();
        api.faults = clients.zip([Fault::Empty, Fault::Crowd, Fault::Endless]).collect();
        api.served.clear();
        drop(api);
        // Wait until each node has requested the EndpointSlices twice, which proves that the node
        // has processed a faulty response. A node sends its second request only after it has
        // finished processing the first response.
        kubernetes.until("each node asks twice", |kubernetes| {
            let served = kubernetes.api().served.clone();
            kubernetes.pods.iter().all(|pod| {
                let own = served.iter().filter(|one| one.client == pod.address);
                own.filter(|one| one.path.contains("/endpointslices")).count() >= 2
            })
        });
        assert!(kubernetes.pods[2].discovery()["error"].is_string());
        assert_eq!(kubernetes.until_one_cluster(), cluster);
        assert_eq!(members(kubernetes), before);
        for pod in &kubernetes.pods {
            output_of(&mut pod.exec(&["tern", "application", "add", &pod.name]));
        }
    });
}

/// Manifests for three nodes, with the settings from EMQX's clustering guide. The nodes use an
/// old-style Kubernetes API server without TLS.
const EMQX: &str = "
kind: Service
metadata: {name: ekka}
spec: {selector: {app: ekka}, ports: [{name: mqtt, port: 1883}]}
---
kind: Deployment
metadata: {name: ekka}
spec:
  replicas: 3
  template:
    metadata: {labels: {app: ekka}}
    spec:
      automountServiceAccountToken: false
      containers:
        - env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: CLUSTER_COOKIE, valueFrom: {secretKeyRef: {name: tern, key: cookie}}}
          args: [serve, --region, EU868,
                 --set, node.name = ekka@$(POD_IP),
                 --set, cluster.discovery = k8s,
                 --set, 'cluster.k8s.apiserver = http://SERVER:8080',
                 --set, cluster.k8s.service_name = ekka,
                 --set, cluster.k8s.address_type = ip,
                 --set, cluster.k8s.app_name = ekka]
";

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn the_lines_of_the_emqx_guide_start_a_cluster() {
    let mut manifests = Manifests::parse(&EMQX.replace("SERVER", &Network::hub().to_string()));
    manifests.namespace = "default";
    run(manifests, |kubernetes| {
        kubernetes.api().has_slices = false;
        forms_by(kubernetes, |pod| pod.address.to_string());
        assert!(has_served(kubernetes, "/api/v1/namespaces/default/endpoints/ekka", 200));
        for pod in &kubernetes.pods {
            assert_eq!(pod.get(CLUSTER)["name"], format!("ekka@{}", pod.address));
        }
    });
}
