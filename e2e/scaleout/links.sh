#!/usr/bin/env bash
# Runs its arguments beside a new cell of real processes, each of whose chunk servers has a link of 100 Mbit/s in
# both directions. The command and the metadata server sit on the switch, with no limit. The devices are in memory.
# All of it is in namespaces that have no way out, and that end with the command.
# STRAKE_BIN names the strake program, and STRAKE_SHAPED_SERVERS the number of chunk servers.
# STRAKE_SHAPED_NODES adds that many empty hosts, and leaves it to the command to limit all links.
# With STRAKE_SHAPED_TLS=1 the cell has TLS. It needs root.
set -eu
if [ $$ != 1 ]; then
  exec unshare --net --mount --pid --mount-proc --kill-child "$0" "$@"
fi

# shellcheck source=e2e/scaleout/switch.sh
. "$(dirname "$0")/switch.sh"
nodes=${STRAKE_SHAPED_NODES:-0}
connect_hosts $((STRAKE_SHAPED_SERVERS + nodes))
work=/run/cell
mkdir "$work"

export STRAKE_CELL=10.1.0.250:7400 STRAKE_CREDENTIALS=none HOME=$work XDG_CACHE_HOME=$work
security=(--insecure-anyone-can-read-and-destroy-data)
if [ "${STRAKE_SHAPED_TLS:-}" = 1 ]; then
  STRAKE_CREDENTIALS=$work/credentials security=()
  "$STRAKE_BIN" ca init >>"$work/log"
fi
shaping=(root tbf rate 100mbit burst 128k latency 100ms)
"$STRAKE_BIN" meta serve --dir "$work/meta" --listen "$STRAKE_CELL" "${security[@]}" 2>>"$work/log" &

for i in $(seq "$STRAKE_SHAPED_SERVERS"); do
  if [ "$nodes" = 0 ]; then
    tc qdisc add dev "port$i" "${shaping[@]}"
    tc -n "host$i" qdisc add dev uplink "${shaping[@]}"
  fi
  mkdir "$work/device$i"
  mount -t tmpfs -o size=64G device "$work/device$i"
  ip netns exec "host$i" "$STRAKE_BIN" chunkd serve --device "$work/device$i" --domain "z/r/h$i" --listen "10.1.0.$i:7410" \
    --calibrate=false --read-cache 0 --scrub-cycle 0 "${security[@]}" 2>>"$work/log" &
done
"$@" || { tail "$work/log" >&2 && exit 1; }
