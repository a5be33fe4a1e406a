//! Runs Tern's container image as a Kubernetes Deployment. The configuration is modelled on the
//! clustering guide of a third-party project, OmiseGO's eWallet. Environment variables give each
//! pod its namespace, its address and the name of a headless service.

use serde_json::json;

use super::kubernetes::{CLUSTER, run};
use super::manifests::{Manifests, items};

const MANIFESTS: &str = "
kind: Service
metadata: {name: tern}
spec:
  clusterIP: None
  selector: {app: tern}
  ports: [{name: http, port: 8080}, {name: peers, port: 6900}]
---
kind: Deployment
metadata: {name: tern}
spec:
  replicas: 3
  template:
    metadata: {labels: {app: tern}}
    spec:
      containers:
        - env:
            - {name: TERN_REGION, value: EU868}
            - {name: ERLANG_COOKIE, valueFrom: {secretKeyRef: {name: tern, key: cookie}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: NODE_HOST, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NODE_DNS, value: tern.$(POD_NAMESPACE).svc.cluster.local}
";
const WARNING: &str = "this service is not headless";

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn three_variables_and_a_cookie_start_a_cluster() {
    run(Manifests::parse(MANIFESTS), |kubernetes| {
        kubernetes.until_one_cluster();
        for pod in &kubernetes.pods {
            assert_eq!(pod.get(CLUSTER)["name"], format!("tern@{}", pod.address));
            assert_eq!(pod.discovery()["kind"], "dns");
            assert!(!pod.log().contains(WARNING));
        }
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn in_development_each_node_stays_alone() {
    let mut manifests = Manifests::parse(MANIFESTS);
    manifests.set("MIX_ENV", "dev");
    run(manifests, |kubernetes| {
        kubernetes.until_each("it serves", |pod| pod.get("/health/ready")["ready"] == true);
        for pod in &kubernetes.pods {
            assert_eq!(items(&pod.get(CLUSTER)["members"]).len(), 1);
            assert_eq!(pod.discovery()["kind"], "off");
        }
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn a_service_that_is_not_headless_gives_a_warning() {
    let mut manifests = Manifests::parse(MANIFESTS);
    manifests.edit("Service", "tern")["spec"]["clusterIP"] = json!("");
    run(manifests, |kubernetes| {
        kubernetes.until_each(WARNING, |pod| {
            pod.discovery()["advice"].to_string().contains(WARNING) && pod.log().contains(WARNING)
        });
    });
}
