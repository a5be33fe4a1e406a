#!/usr/bin/env bash
# Types the commands of docs/operate/kubernetes.md, with a Kubernetes of its own, and checks what the
# page promises. Needs root and `scripts/setup.sh full`.
#   tests/deploy/engines/kubernetes.sh BINARY
. "$(dirname "$0")/common.sh"
. "$tree/tests/deploy/engines/cluster.sh"

address_of() { # service
  kubectl get service "$1" -o 'jsonpath={.spec.clusterIP}'
}

finds_the_others_by() { # method
  kubectl exec tern-0 -- tern discovery status >"$work/found" &&
    grep "^discovery: $1 " "$work/found" && [ "$(grep -c ' member$' "$work/found")" = 2 ]
}

serves() {
  soon curl --fail --silent --show-error --max-time 5 "http://$(address_of tern):8080/health/ready"
  soon answers_mqtt "$(address_of tern)" 1883
  soon answers_gateways "$(address_of tern-gateways)" 1700
}

start_kubernetes >/dev/null
for volume in a b c; do add_volume $volume; done
start kubectl get events --watch
# This stands in for the reader's registry.
ctr --namespace k8s.io images import "$archive"
ctr --namespace k8s.io images tag "localhost/tern:$release" localhost/tern:next
sed -i "s|image: .*|image: localhost/tern:$release|" deploy/kubernetes/dns.yaml

follow kubernetes.md 'kubectl create'
for pod in tern-{0,1,2}; do grep -q "^tern@$pod " "$work/printed"; done
serves
logs_in_with_printed_password "$(address_of tern)"
soon finds_the_others_by dns
kubectl exec tern-0 -- tern application add office

# The new pods come from the other manifest, so that one run covers both.
sed -i 's|image: .*|image: localhost/tern:next|' deploy/kubernetes/api.yaml
kubectl apply -f deploy/kubernetes/api.yaml
kubectl get statefulset tern --watch -o 'jsonpath={.status.availableReplicas}{"\n"}' >"$work/ready" &
follow kubernetes.md deploy/kubernetes/rollout.sh
[ "$(sort -n "$work/ready" | sed -n 1p)" = 2 ]
for pod in tern-{0,1,2}; do
  container=$(kubectl get pod "$pod" -o 'jsonpath={.spec.containers[0].image} {..restartCount}')
  [ "$container" = 'localhost/tern:next 0' ]
  kubectl exec "$pod" -- tern application list | grep office
done
soon finds_the_others_by k8s
serves
echo "all is well after $SECONDS s"
