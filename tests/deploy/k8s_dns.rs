//! Runs the container image with the manifest `deploy/kubernetes/dns.yaml`. The tests also show why
//! `dns.yaml` needs each of its less common Kubernetes settings.

use std::net::TcpStream;

use serde_json::json;

use super::kubernetes::{CLUSTER, run};
use super::manifests::{Manifests, items, name_of};
use super::output_of;
use super::pod::ask;

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn the_cluster_outlives_its_pods_and_their_addresses() {
    run(Manifests::shipped("dns.yaml"), |kubernetes| {
        let cluster = kubernetes.until_one_cluster();
        output_of(&mut kubernetes.pods[0].exec(&["tern", "application", "add", "office"]));
        let before: Vec<_> = kubernetes.pods.iter().map(|pod| pod.address).collect();
        kubernetes.delete_pods();
        assert_eq!(kubernetes.until_one_cluster(), cluster);
        for pod in &kubernetes.pods {
            assert!(!before.contains(&pod.address));
            assert!(output_of(&mut pod.exec(&["tern", "application", "list"])).contains("office"));
        }
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn a_pod_that_has_lost_its_volume_takes_its_former_place() {
    run(Manifests::shipped("dns.yaml"), |kubernetes| {
        let cluster = kubernetes.until_one_cluster();
        output_of(&mut kubernetes.pods[1].exec(&["tern", "application", "add", "office"]));
        let volume = kubernetes.pods.remove(0).volume.clone();
        std::fs::remove_dir_all(volume).unwrap();
        assert_eq!(kubernetes.until_one_cluster(), cluster);
        let new = &kubernetes.pods[2];
        assert_eq!(new.get(CLUSTER)["name"], "tern@tern-0");
        assert!(output_of(&mut new.exec(&["tern", "application", "list"])).contains("office"));
    });
}

/// With the default pod management policy, `OrderedReady`, the cluster never forms. The first pod
/// cannot become ready until a second pod is running. Kubernetes does not start the second pod
/// until the first pod is ready.
#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn a_pod_that_is_alone_is_alive_but_not_ready() {
    let mut manifests = Manifests::shipped("dns.yaml");
    manifests.edit("StatefulSet", "tern")["spec"]["podManagementPolicy"] = json!("OrderedReady");
    run(manifests, |kubernetes| {
        kubernetes.until_each("it asks", |pod| !items(&pod.discovery()["attempts"]).is_empty());
        let mut rounds = 0..10;
        kubernetes.until("more probes than liveness may fail", |_| rounds.next().is_none());
        let [pod] = kubernetes.pods.as_slice() else { panic!("a second pod was started") };
        assert!(!pod.is_ready);
        assert!(output_of(&mut pod.exec(&kubernetes.image.health_check)).starts_with("forming: "));
        assert_eq!(pod.exec(&["tern", "health"]).output().unwrap().status.code(), Some(1));
    });
}

/// Returns Kubernetes manifests that deploy a single Tern node.
fn single() -> Manifests {
    let mut manifests = Manifests::shipped("dns.yaml");
    manifests.edit("StatefulSet", "tern")["spec"]["replicas"] = json!(1);
    manifests.set("TERN_CLUSTER__EXPECT", "1");
    manifests
}

/// Docker's Swarm joins the names of stack and service with an underscore.
#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn names_with_underscores_lead_to_the_other_nodes() {
    let mut manifests = Manifests::shipped("dns.yaml");
    manifests.edit("Service", "tern-nodes")["metadata"]["name"] = json!("lora_tern");
    let set = &mut manifests.edit("StatefulSet", "tern")["spec"];
    (set["serviceName"], set["replicas"]) = (json!("lora_tern"), json!(2));
    manifests.set("NODE_DNS", "lora_tern");
    manifests.set("NODE_HOST", "$(POD_NAME).lora_tern");
    manifests.set("NODE_NAME", "lora_tern@$(NODE_HOST)");
    run(manifests, |kubernetes| {
        kubernetes.until_each("it is one of two members", |pod| {
            let cluster = pod.get(CLUSTER);
            let members = items(&cluster["members"]).iter().filter(|one| one["running"] == true);
            let is_own = cluster["name"] == format!("lora_tern@{}.lora_tern", pod.name);
            pod.is_ready && is_own && members.count() == 2
        });
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn ports_and_services_lead_to_the_node() {
    let mut manifests = single();
    // Tern reads its settings from environment variables that begin with `TERN_`. Because the
    // service is named `tern`, Kubernetes injects its own `TERN_` variables, such as
    // `TERN_SERVICE_HOST`. The node must start even though these injected environment variables are
    // not Tern settings.
    let pod = &mut manifests.edit("StatefulSet", "tern")["spec"]["template"]["spec"];
    pod["enableServiceLinks"] = json!(true);
    run(manifests, |kubernetes| {
        kubernetes.until_one_cluster();
        let (pod, manifests) = (&kubernetes.pods[0], &kubernetes.manifests);
        assert_eq!(output_of(&mut pod.exec(&["tern", "health"])), "ready\n");
        let listening = pod.listening();
        for port in &listening {
            assert!(kubernetes.image.ports.contains(port), "the image does not expose {port}");
        }
        for port in items(&manifests.container()["ports"]) {
            let protocol = port["protocol"].as_str().unwrap_or("TCP").to_lowercase();
            assert!(listening.contains(&format!("{}/{protocol}", port["containerPort"])), "{port}");
        }
        let clients = manifests.services().find(|(service, _)| name_of(service) == "tern");
        let stream = TcpStream::connect((clients.unwrap().1.unwrap(), 8080)).unwrap();
        assert_eq!(ask(stream, "/health/ready").unwrap().0, 200);
    });
}

#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn keys_that_a_mount_has_opened_to_the_group_are_closed_again() {
    let mut manifests = single();
    let pod = &mut manifests.edit("StatefulSet", "tern")["spec"]["template"]["spec"];
    pod["securityContext"]["fsGroupChangePolicy"] = json!("Always");
    run(manifests, |kubernetes| {
        kubernetes.until_one_cluster();
        kubernetes.delete_pods();
        kubernetes.until_each("it closes them", |pod| pod.log().contains("only its owner may"));
        kubernetes.until_one_cluster();
    });
}
