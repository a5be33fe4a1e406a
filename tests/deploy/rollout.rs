//! Runs `deploy/kubernetes/rollout.sh` against a stand-in for `kubectl` that plays a fixed story.
//!
//! Source: github.com/kubernetes/kubernetes, `pkg/controller/statefulset/stateful_set_control.go`:
//! a rolling update looks only at pods with a higher number than the one that it deletes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::json;

use super::manifests::Manifests;
use super::{output_of, root};

/// Each listing of the pods takes the next line of the file `story`. The line's first word says
/// whether the disruption budget has room.
const KUBECTL: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
case "$*" in
  "-n lora wait "*) ;;
  *generation* | *replicas*) echo 3 ;;
  *updateRevision*) echo new ;;
  *metadata.namespace*) echo lora ;;
  "-n lora get pods "*)
    head -n 1 story >now && sed -i 1d story && [ -s now ] && cut -d , -f 2- now | tr , '\n' ;;
  "-n lora create --raw /api/v1/namespaces/lora/pods/"*/eviction*)
    grep -q ^room now || { echo 'Error from server (TooManyRequests)' >&2; exit 1; }
    jq -r .metadata.name >>evicted ;;
  *) exit 1 ;;
esac
"#;

const STORY: &str = "\
room,tern-0 old True,tern-1 old False,tern-2 old True
none,tern-0 old True,tern-1 old False 12:00,tern-2 old True
none,tern-0 old True,tern-1 new,tern-2 old True
room,tern-0 old True,tern-1 new True,tern-2 old True
none,tern-1 new True,tern-2 old True
room,tern-0 new True,tern-1 new True,tern-2 old True
none,tern-0 new True,tern-1 new True,tern-2 new False
room,tern-0 new True,tern-1 new True,tern-2 new True
";

#[test]
fn only_evictions_replace_pods_and_the_one_that_is_down_goes_first() {
    let manifests = Manifests::shipped("dns.yaml");
    let strategy = json!({"type": "OnDelete", "rollingUpdate": null});
    assert_eq!(manifests.workload()["spec"]["updateStrategy"], strategy);

    let folder = tempfile::tempdir().unwrap();
    let file = |name| folder.path().join(name);
    for (name, text) in [("kubectl", KUBECTL), ("sleep", "#!/bin/sh\n"), ("story", STORY)] {
        fs::write(file(name), text).unwrap();
        fs::set_permissions(file(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut rollout = Command::new(root().join("deploy/kubernetes/rollout.sh"));
    rollout.args(["-n", "lora"]).env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()));
    let said = output_of(&mut rollout);
    assert!(said.contains("tern-0 waits for the disruption budget"), "{said}");
    assert_eq!(fs::read_to_string(file("evicted")).unwrap(), "tern-1\ntern-0\ntern-2\n");
    assert_eq!(fs::read_to_string(file("story")).unwrap(), "", "it waits for the last pod");
}
