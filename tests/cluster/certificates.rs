//! Tests mutual TLS between nodes: the change of a running cluster, renewal, and bad certificates.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use tests::{Tern, eventually};

use super::{SOON, cluster_of, joined, members_are, name, place, prepared, refused, reproduce};

const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
/// Like the file of EMQX 2, it names no CA and no certificate for the client.
const OPTIONS: &str = r#"%% Links between nodes
[{server, [{certfile, "{{ platform_etc_dir }}/cert.pem"},
           {keyfile, "{{ platform_etc_dir }}/key.pem"}, {depth, 0}]},
 {client, [{secure_renegotiate, true}]}].
"#;

fn openssl(folder: &Path, line: &str) {
    let output = Command::new("openssl").args(line.split(' ')).current_dir(folder).output();
    let output = output.expect("the package openssl is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

struct Authority(TempDir);

impl Authority {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let line = format!("req -x509 {NEW_KEY} -subj /CN=ca -keyout ca.key -out cacert.pem");
        openssl(folder.path(), &line);
        let config = "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\n\
                      new_certs_dir=.\ncertificate=cacert.pem\nprivate_key=ca.key\n\
                      default_md=sha256\ncopy_extensions=copy\nunique_subject=no\npolicy=any\n\
                      x509_extensions=leaf\n[leaf]\nbasicConstraints=CA:FALSE\n\
                      [any]\ncommonName=supplied\n";
        for (file, text) in [("config", config), ("index", ""), ("serial", "01\n")] {
            fs::write(folder.path().join(file), text).unwrap();
        }
        Self(folder)
    }

    /// Gives `node` a certificate that ends when `year` begins, and the settings for it.
    fn issue(&self, node: &mut Tern, common_name: &str, ip: &str, year: u16) {
        let names = format!("-subj /CN={common_name} -addext subjectAltName=IP:{ip}");
        openssl(self.0.path(), &format!("req {NEW_KEY} {names} -keyout key.pem -out csr"));
        let dates = format!("-startdate 20200101000000Z -enddate {year}0101000000Z");
        let line = format!("ca -batch -notext -config config {dates} -in csr -out cert.pem");
        openssl(self.0.path(), &line);
        for file in ["cacert.pem", "cert.pem", "key.pem"] {
            fs::copy(self.0.path().join(file), node.data().with_file_name(file)).unwrap();
        }
        let options = node.data().with_file_name("ssl_dist.conf");
        fs::write(&options, OPTIONS).unwrap();
        node.set("node.proto_dist", "inet_tls");
        node.set("node.ssl_dist_optfile", options.to_str().unwrap());
    }

    fn certify(&self, node: &mut Tern, number: u8) {
        self.issue(node, &name(number), "127.0.0.1", 2099);
    }
}

#[track_caller]
fn logs(node: &Tern, text: &str) {
    eventually(text, SOON, || node.log().contains(text).then_some(()));
}

#[test]
fn a_node_joins_only_with_a_good_certificate_and_needs_no_restart_for_it() {
    reproduce(
        "certificates::a_node_joins_only_with_a_good_certificate_and_needs_no_restart_for_it",
    );
    let (ca, mut n1, mut n2) = (Authority::new(), prepared(1), prepared(2));
    ca.certify(&mut n1, 1);
    ca.issue(&mut n2, &name(2), "127.0.0.1", 2021);
    n1.start_again();
    n2.start_again();
    logs(&n2, "cert.pem has expired on 2021-01-01");
    let (first, second) = (place(1, &n1), place(2, &n2));
    for (node, other) in [(&n1, &second), (&n2, &first)] {
        let said = refused(node, &["cluster", "join", other]);
        assert!(said.contains("n2@127.0.0.1 shows none"), "{said}");
    }
    let said = refused(&n2, &["cluster", "join", &first]);
    assert!(said.contains("cert.pem has expired on 2021-01-01"), "{said}");
    eventually("the expiry is reported", SOON, || {
        let (_, members) = n2.call("GET", "/api/v1/cluster/members", "");
        members.to_string().contains(r#""certificateExpiresAt":"2021-01-01"#).then_some(())
    });

    Authority::new().issue(&mut n2, &name(2), "127.0.0.1", 2098);
    logs(&n2, "is valid until 2098");
    let said = refused(&n2, &["cluster", "join", &first]);
    assert!(said.contains("comes from another CA"), "{said}");
    logs(&n1, "comes from another CA");

    ca.certify(&mut n2, 2);
    logs(&n2, "is valid until 2099");
    n2.ok(&["cluster", "join", &first]);
    members_are(&n1, &[1, 2]);
}

#[test]
fn a_required_certificate_must_name_its_node() {
    reproduce("certificates::a_required_certificate_must_name_its_node");
    let ca = Authority::new();
    for (common_name, ip) in [("n2@127.0.0.1", "127.0.0.1"), ("n1", "127.0.0.2")] {
        let mut node = prepared(1);
        ca.issue(&mut node, common_name, ip, 2099);
        node.set("node.certificates", "required");
        node.spawn();
        assert!(!node.ended(SOON).success());
        logs(&node, "names another node");
    }
}

#[test]
#[ignore = "second tier: restarts nodes seven times"]
fn a_cluster_changes_node_by_node_and_then_demands_certificates() {
    reproduce("certificates::a_cluster_changes_node_by_node_and_then_demands_certificates");
    let (ca, mut nodes) = (Authority::new(), cluster_of::<3>());
    for number in 1..=3_u8 {
        let node = &mut nodes[usize::from(number - 1)];
        node.stop();
        ca.certify(node, number);
        node.start_again();
        node.ok(&["application", "add", &format!("after-{number}")]);
        nodes.iter().for_each(|node| members_are(node, &[1, 2, 3]));
    }
    let [mut n1, mut n2, mut n3] = nodes;
    logs(&n1, "a peer link has no TLS");
    answers(&n1, 3, None);
    n3.stop();
    n1.stop();
    n1.start_again();
    n3.set("node.proto_dist", "inet_tcp");
    n3.spawn();
    answers(&n1, 3, Some("n3@127.0.0.1 shows none"));
    for node in [&mut n1, &mut n2] {
        node.kill();
        node.set("node.certificates", "optional");
        node.start_again();
    }
    answers(&n1, 3, None);
}

#[test]
#[ignore = "second tier: waits for a restart and a renewal"]
fn an_expired_certificate_does_not_switch_tls_off() {
    reproduce("certificates::an_expired_certificate_does_not_switch_tls_off");
    let (ca, mut n1, mut n2) = (Authority::new(), prepared(1), prepared(2));
    ca.certify(&mut n1, 1);
    ca.certify(&mut n2, 2);
    let [n1, mut n2] = joined([n1, n2]);
    ca.issue(&mut n2, &name(2), "127.0.0.1", 2021);
    logs(&n2, "are not used");
    answers(&n1, 2, None);
    n2.kill();
    n2.spawn();
    answers(&n1, 2, Some("has expired on 2021-01-01"));
    ca.certify(&mut n2, 2);
    answers(&n1, 2, None);
}

#[test]
#[ignore = "second tier: waits for two checks of the old cluster"]
fn a_recovered_node_halts_while_an_old_node_demands_a_certificate() {
    reproduce("certificates::a_recovered_node_halts_while_an_old_node_demands_a_certificate");
    let [mut n1, mut n2] = cluster_of();
    n2.kill();
    let recover = ["cluster", "recover", "--accept-data-loss"];
    eventually("it is recovered", SOON, || n1.run(&recover).status.success().then_some(()));
    n1.wait_ready();
    Authority::new().certify(&mut n2, 2);
    n2.set("node.certificates", "required");
    n2.spawn();
    logs(&n1, "this node serves no gateways");
    n2.kill();
    logs(&n1, "gateways are served again");
}

#[test]
#[ignore = "second tier: waits for a restart and the loss of a quorum"]
fn no_node_is_recovered_beside_a_member_that_demands_a_certificate() {
    reproduce("certificates::no_node_is_recovered_beside_a_member_that_demands_a_certificate");
    let [n1, mut n2] = cluster_of();
    n2.kill();
    Authority::new().certify(&mut n2, 2);
    n2.set("node.certificates", "required");
    n2.spawn();
    answers(&n1, 2, Some("n1@127.0.0.1 shows none"));
    eventually("the recovery names the member", SOON, || {
        let said = refused(&n1, &["cluster", "recover", "--accept-data-loss"]);
        said.contains("n2@127.0.0.1 is alive, and may know more").then_some(())
    });
}

/// Waits until a ping of the member `number` succeeds, or fails with `error`.
#[track_caller]
fn answers(node: &Tern, number: u8, error: Option<&str>) {
    let body = serde_json::json!({"node": name(number)}).to_string();
    eventually(error.unwrap_or("the ping is answered"), SOON, || {
        let (_, ping) = node.call("POST", "/api/v1/cluster/ping", &body);
        error.map_or(ping["answered"] == true, |text| ping.to_string().contains(text)).then_some(())
    });
}
