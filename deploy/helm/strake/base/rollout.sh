#!/bin/sh
# Replaces the outdated pods of a workload one at a time, and skips those on nodes that are not ready.
# It stops a server only while the cell can spare one.
# Usage: rollout.sh strake-meta|strake-chunkd|strake-csi-node|strake-agent [kubectl flags, such as -n NAMESPACE]
# TIMEOUT is the limit of each wait in seconds (default 900). It is safe to run again.
# DNS_TTL is the time in seconds for which the cluster's DNS caches may return a pod's former address (default 30).
set -eu
usage() { echo "usage: $0 strake-meta|strake-chunkd|strake-csi-node|strake-agent [kubectl flags]" >&2; exit 2; }
case ${1:-} in
'' | strake-csi-launcher) usage ;; # A launcher's node must be drained first.
strake-csi-node | strake-agent) kind=daemonset ;;
*) kind=statefulset ;;
esac
name=$1
shift
component=app.kubernetes.io/name=strake,app.kubernetes.io/component
readiness='{.status.conditions[?(@.type=="Ready")].status}'
revision='{.metadata.labels.controller-revision-hash}'

# await WHAT COMMAND... repeats a command until it succeeds, and exits after TIMEOUT.
await() {
	what=$1 end=$(($(date +%s) + ${TIMEOUT:-900}))
	shift
	echo "waiting until $what"
	reported=
	until said=$("$@" 2>&1); do
		reason=$(echo "$said" | sed -n 's/.*"message": *"\([^"]*\)".*/\1/p' | head -n 1)
		[ "$reason" = "$reported" ] || [ -z "$reason" ] || echo "  $reason"
		reported=$reason
		[ "$(date +%s)" -lt "$end" ] || { printf '%s\ntimed out waiting until %s\n' "$said" "$what" >&2; exit 1; }
		sleep 2
	done
}

is_dead() { [ -n "$1" ] && echo "$dead_nodes" | grep -qFx "$1"; }

# pods live|dead COMPONENT FLAGS... prints the pods of a component that are on such nodes.
pods() {
	wanted=$1 selector=$component=$2
	shift 2
	kubectl "$@" get pods -l "$selector" -o 'jsonpath={range .items[*]}{.metadata.name} {.spec.nodeName}{"\n"}{end}' |
		while read -r one its_node; do
			if is_dead "$its_node"; then state=dead; else state=live; fi
			[ "$state" != "$wanted" ] || echo "$one"
		done
}

# The functions below take kubectl's flags.

# settled succeeds if the cell is healthy, or if it lacks only the servers of dead nodes and has rebuilt their shards.
settled() {
	asked=$(pods live meta "$@" | head -n 1)
	kubectl "$@" exec "$asked" -- /strake status && return
	dead_meta=$(pods dead meta "$@" | wc -l) dead_chunkd=$(pods dead chunkd "$@" | wc -l)
	status=$(kubectl "$@" exec "$asked" -- /strake status -o json) || true
	[ $((dead_meta + dead_chunkd)) -gt 0 ] &&
		echo "$status" | grep -q '"segments_degraded": 0,' &&
		[ "$(echo "$status" | sed -n 's/.*"servers_down": \([0-9]*\).*/\1/p')" -le "$dead_chunkd" ] &&
		[ "$(echo "$status" | grep -c '"reachable": false')" -le "$dead_meta" ]
}

# ok_to_stop NAME FLAGS... asks the cell whether it can do without a chunk server, and keeps the answer in verdict.
ok_to_stop() {
	server=$1
	shift
	verdict=$(kubectl "$@" exec "$(pods live meta "$@" | head -n 1)" -- /strake server ok-to-stop "$server" --at-risk -o json 2>&1)
}

is_unknown() { echo "$verdict" | grep -q 'no chunk server is on a host'; }

# may_stop is settled, once the cell has found that it can do without the pod's chunk server. The others count only
# if they have been reached, and have reported their missing shards.
# settled demands full redundancy, so --at-risk lets only volumes with one parity shard pass.
# The cell knows the server by its node if its domain names that, and otherwise by its pod.
# A release before 0.6.0 has no such check, and a server that has never joined needs none.
may_stop() {
	if [ "$name" = strake-chunkd ] && [ -n "$node" ]; then
		ok_to_stop "$node" "$@" || { is_unknown && ok_to_stop "$pod" "$@"; } || is_unknown ||
			echo "$verdict" | grep -qE 'unknown (command|flag)|"kind": *"version"' ||
			{ echo "$verdict"; return 1; }
	fi
	settled "$@"
}

check_quorum() {
	live=$(pods live meta "$@" | wc -l) dead=$(pods dead meta "$@" | wc -l)
	if [ "$dead" -gt 0 ] && [ $((live - 1)) -le $(((live + dead) / 2)) ]; then
		echo "stopping $pod would end the quorum; first bring back or replace $(pods dead meta "$@" | xargs)" >&2
		exit 1
	fi
}

skip() { echo "warning: skipping $name on the node $node, which is not ready; run this again when it is back" >&2; }

# The cell can check only its own servers' view of DNS. The wait comes before each stop, and not after each start, so
# that it also covers a pod that an earlier run replaced.
outlast_dns() {
	echo "waiting ${DNS_TTL:-30} s until no DNS cache has the former address of a server"
	sleep "${DNS_TTL:-30}"
}

# domain_settings OBJECT PATH FLAGS... prints the variables that determine a chunk server's failure domain.
domain_settings() {
	object=$1 variables="{range $2.containers[0].env[*]}{.name}={.value}{\"\\n\"}{end}"
	shift 2
	kubectl "$@" get "$object" -o "jsonpath=$variables" | grep -E '^STRAKE_CHUNKD_(DOMAIN|ZONE_LABEL|RACK_LABEL)=.' | sort
}

# announce_domains says what will move, before the first pod whose failure domain may change is replaced.
announce_domains() {
	[ -z "$announced" ] || return 0
	new=$(domain_settings "statefulset/$name" .spec.template.spec "$@")
	[ "$new" != "$(domain_settings "pod/$pod" .spec "$@")" ] || return 0
	announced=yes
	echo "the chunk servers' failure domains will follow these settings:"
	echo "$new" | sed 's/^/  /'
	echo "if that gives enough zones or racks, each segment with more shards in one than it has parity shards will move the excess;"
	echo "the moves run in the background, and 'strake rebalance pause' holds them"
}

server_is_updated() { [ "$(kubectl "$@" get "pod/$pod" -o "jsonpath=$revision")" = "$target" ]; }

roll_statefulset() {
	announced=
	target=$(kubectl "$@" get "statefulset/$name" -o 'jsonpath={.status.updateRevision}')
	i=$(kubectl "$@" get "statefulset/$name" -o 'jsonpath={.spec.replicas}')
	while [ "$i" -gt 0 ]; do
		i=$((i - 1))
		pod=$name-$i
		node=$(kubectl "$@" get "pod/$pod" --ignore-not-found -o 'jsonpath={.spec.nodeName}')
		if is_dead "$node"; then
			skip
			continue
		fi
		if ! server_is_updated "$@"; then
			[ "$name" != strake-meta ] || check_quorum "$@"
			announce_domains "$@"
			outlast_dns
			await "the cell can spare $pod" may_stop "$@"
			kubectl "$@" delete "pod/$pod"
			await "$pod is recreated" server_is_updated "$@"
		fi
		kubectl "$@" wait "pod/$pod" --for=condition=Ready --timeout="${TIMEOUT:-900}s"
	done
	await "the cell has recovered" settled "$@"
	# The status counts the segments that have yet to move. With a dead node, its exit code is not 0.
	[ -z "$announced" ] || kubectl "$@" exec "$(pods live meta "$@" | head -n 1)" -- /strake status || true
}

daemon_is_ready() {
	[ "$(kubectl "$@" get pods -l "$daemons" --field-selector "spec.nodeName=$node" -o "jsonpath={range .items[*]}$revision $readiness{end}")" = "$target True" ]
}

roll_daemonset() {
	daemons=$component=${name#strake-}
	target=$(kubectl "$@" get controllerrevisions -l "$daemons" --sort-by=.revision -o 'jsonpath={.items[*].metadata.labels.controller-revision-hash}')
	target=${target##* }
	: "${target:?$name has no revision}"
	# The launchers show the nodes, because the workload's own pod may be missing during its update.
	# Their order is fixed, so a broken release stops each run at the same node.
	nodes=$(kubectl "$@" get pods -l "$component=csi-launcher" --sort-by=.spec.nodeName -o 'jsonpath={.items[*].spec.nodeName}')
	for node in $nodes; do
		if is_dead "$node"; then
			skip
			continue
		fi
		kubectl "$@" delete pods -l "$daemons,controller-revision-hash!=$target" --field-selector "spec.nodeName=$node" --ignore-not-found --wait=false -o name
		await "$name is ready on $node" daemon_is_ready "$@"
	done
}

# For a user who may not list the nodes, none counts as dead.
dead_nodes=$(kubectl "$@" get nodes -o "jsonpath={range .items[*]}{.metadata.name} $readiness{\"\\n\"}{end}" | awk '$2 != "True" {print $1}')
generation=$(kubectl "$@" get "$kind/$name" -o 'jsonpath={.metadata.generation}')
kubectl "$@" wait "$kind/$name" --for="jsonpath={.status.observedGeneration}=$generation"
if [ "$kind" = daemonset ]; then roll_daemonset "$@"; else roll_statefulset "$@"; fi
