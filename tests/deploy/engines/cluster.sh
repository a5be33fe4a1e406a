# shellcheck shell=bash disable=SC2154
# Starts Kubernetes on one machine, inside the namespaces of common.sh. All parts are the real ones,
# and all use the administrator's account. Pods have only the rights that their manifests give them.
services=10.96.0.0/24 api_service=10.96.0.1 pods=10.244.0.0/24
export KUBECONFIG=$work/kubeconfig

start_control_plane() {
  local token key=$work/key.pem certificate=$work/certificate.pem
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$work/tokens"
  openssl genrsa -out "$key" 2048
  openssl req -x509 -key "$key" -subj /CN=ca -out "$work/ca.pem"
  openssl req -x509 -key "$key" -subj /CN=api -out "$certificate" -CA "$work/ca.pem" -CAkey "$key" \
    -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:$machine,IP:$api_service"
  kubectl config set-cluster test --server "https://$machine:6443" --certificate-authority "$work/ca.pem"
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test

  start etcd --data-dir /run/etcd
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$machine" \
    --tls-cert-file "$certificate" --tls-private-key-file "$key" \
    --token-auth-file "$work/tokens" --authorization-mode RBAC --service-cluster-ip-range "$services" \
    --service-account-issuer "https://$api_service" --service-account-key-file "$key" \
    --service-account-signing-key-file "$key"
  soon kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --root-ca-file "$work/ca.pem" --flex-volume-plugin-dir "$work/plugins"
  start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
}

# Each pod has a container that only holds its namespaces. The usual image is in a registry.
import_pause_image() (
  mkdir "$work/pause"
  cd "$work/pause" || exit
  install "$(find "$engines/debian" -path '*/bin/busybox')" sleep
  install "$engines/debian/usr/bin/tini-static" tini
  tar -cf layer.tar sleep tini
  jq -n --arg hash "$(sha256sum <layer.tar)" --arg architecture "$(dpkg --print-architecture)" '{
    os: "linux", $architecture, config: {Entrypoint: ["/tini", "/sleep", "1d"]},
    rootfs: {type: "layers", diff_ids: ["sha256:\($hash[:64])"]}
  }' >config.json
  jq -n '[{Config: "config.json", Layers: ["layer.tar"], RepoTags: ["localhost/pause:1"]}]' >manifest.json
  tar -c manifest.json config.json layer.tar | ctr --namespace k8s.io images import -
)

start_containerd() {
  mkdir "$work/cni"
  jq -n --arg subnet "$pods" '{cniVersion: "1.0.0", name: "pods", plugins: [
    {type: "bridge", isDefaultGateway: true, ipam: {type: "host-local", $subnet}}
  ]}' >"$work/cni/pods.conflist"
  cat >"$work/containerd.toml" <<END
version = 2
root = "$work/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
cni = { bin_dir = "$engines/debian/usr/lib/cni", conf_dir = "$work/cni" }
# The test's cgroup has no controllers, and pods need no precedence over other processes.
disable_cgroup = true
restrict_oom_score_adj = true
disable_apparmor = true
END
  start containerd --config "$work/containerd.toml"
  soon ctr version
  import_pause_image
}

start_node() {
  local setting
  # The kubelet insists on changing these settings of the whole machine. It gets copies instead.
  for setting in /proc/sys/{kernel/{panic,panic_on_oops,keys/root_max*},vm/{overcommit_memory,panic_on_oom}}; do
    cat "$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "$setting"
  done
  cat >"$work/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$machine]
clusterDomain: cluster.local
volumePluginDir: $work/plugins
# With these, the kubelet leaves the machine's resources alone.
oomScoreAdj: $(</proc/self/oom_score_adj)
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
localStorageCapacityIsolation: false
evictionHard: {nodefs.available: "0%"}
imageGCHighThresholdPercent: 100
END
  start kubelet --kubeconfig "$KUBECONFIG" --config "$work/kubelet.yaml" --node-ip "$machine" \
    --root-dir "$work/kubelet" --cert-dir "$work/kubelet/pki"
  soon kubectl wait node/machine --for=condition=Ready

  ip route add "$services" dev lan
  start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr "$pods" --conntrack-max-per-core 0 \
    --oom-score-adj "$(</proc/self/oom_score_adj)"
  cat >"$work/Corefile" <<END
. {
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG test
  }
}
END
  start coredns -conf "$work/Corefile"
}

# Like a new disk, the volume belongs to root.
add_volume() { # name
  mkdir -p "$work/volumes/$1"
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $work/volumes/$1}
  nodeAffinity:
    required:
      nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]]
END
}

start_kubernetes() {
  start_containerd
  start_control_plane
  start_node
  soon kubectl get serviceaccount default
}
