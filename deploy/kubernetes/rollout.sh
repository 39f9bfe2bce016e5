#!/bin/sh
# Replaces the outdated pods of a StatefulSet one at a time, each only while the cell is healthy.
# Usage: rollout.sh strake-meta|strake-chunkd [kubectl flags, such as -n NAMESPACE]
# TIMEOUT is the limit of each wait in seconds (default 900). It is safe to run again.
set -eu
[ $# -ge 1 ] || { echo "usage: $0 strake-meta|strake-chunkd [kubectl flags]" >&2; exit 2; }
name=$1
shift

# await WHAT COMMAND... repeats a command until it succeeds, and exits after TIMEOUT.
await() {
	what=$1 end=$(($(date +%s) + ${TIMEOUT:-900}))
	shift
	echo "waiting until $what"
	until said=$("$@" 2>&1); do
		[ "$(date +%s)" -lt "$end" ] || { printf '%s\ntimed out waiting until %s\n' "$said" "$what" >&2; exit 1; }
		sleep 2
	done
}
healthy() { kubectl "$@" exec strake-meta-0 -- /strake status; }
revision() { kubectl "$@" get "pod/$pod" -o 'jsonpath={.metadata.labels.controller-revision-hash}'; }
updated() { [ "$(revision "$@")" = "$target" ]; }

generation=$(kubectl "$@" get "statefulset/$name" -o 'jsonpath={.metadata.generation}')
kubectl "$@" wait "statefulset/$name" --for="jsonpath={.status.observedGeneration}=$generation"
target=$(kubectl "$@" get "statefulset/$name" -o 'jsonpath={.status.updateRevision}')
i=$(kubectl "$@" get "statefulset/$name" -o 'jsonpath={.spec.replicas}')
while [ "$i" -gt 0 ]; do
	i=$((i - 1))
	pod=$name-$i
	if ! updated "$@"; then
		await "the cell is healthy" healthy "$@"
		kubectl "$@" delete "pod/$pod"
		await "$pod is recreated" updated "$@"
	fi
	kubectl "$@" wait "pod/$pod" --for=condition=Ready --timeout="${TIMEOUT:-900}s"
done
await "the cell is healthy" healthy "$@"
