#!/usr/bin/env bash
# Replaces the pods of the StatefulSet `tern` that have an outdated template, one at a time. It evicts
# them, so Kubernetes refuses for as long as the disruption budget has no room. It can be repeated.
#   deploy/kubernetes/rollout.sh [OPTION OF KUBECTL..]      for example: --namespace lora
set -euo pipefail
options=("$@")
k() { kubectl ${options[@]+"${options[@]}"} "$@"; }
of_set() { k get statefulset tern -o "jsonpath=$1"; }

generation=$(of_set '{.metadata.generation}')
k wait statefulset/tern --for="jsonpath={.status.observedGeneration}=$generation" >/dev/null
namespace=$(of_set '{.metadata.namespace}')
revision=$(of_set '{.status.updateRevision}')
replicas=$(of_set '{.spec.replicas}')

# A line for each pod: name, revision, Ready, and the time of its deletion if it terminates.
line='{.metadata.name} {.metadata.labels.controller-revision-hash}'
line+=' {.status.conditions[?(@.type=="Ready")].status} {.metadata.deletionTimestamp}'
said=
while true; do
  pods=$(k get pods -l app.kubernetes.io/name=tern -o "jsonpath={range .items[*]}$line{\"\n\"}{end}")
  done=0 next= leaving=
  while read -r name has ready deleted; do
    if [ -n "$deleted" ]; then
      leaving=$name
    elif [ "$has" = "$revision" ]; then
      [ "$ready" != True ] || done=$((done + 1))
    elif [ -z "$next" ] || [ "$ready" != True ]; then
      # A pod that is down goes first: it costs nothing, and the new template may repair it.
      next=$name
    fi
  done <<<"$pods"
  [ "$done" -lt "$replicas" ] || break
  eviction='{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$next'"}}'
  if [ -n "$leaving" ]; then
    now="$leaving stops"
  elif [ -z "$next" ]; then
    now="$done of $replicas pods are new and ready"
  elif why=$(k create --raw "/api/v1/namespaces/$namespace/pods/$next/eviction" -f - \
    <<<"$eviction" 2>&1); then
    now="$next stops"
  elif [[ $why == *TooManyRequests* ]]; then
    now="$next waits for the disruption budget: another pod is not ready"
  else
    echo "$why" >&2
    exit 1
  fi
  [ "$now" = "$said" ] || echo "$now"
  said=$now
  sleep 2
done
echo "all $replicas pods are new and ready"
