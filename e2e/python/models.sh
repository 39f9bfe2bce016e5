#!/usr/bin/env bash
# Runs bench_models.py with its arguments, on a new cell of 18 chunk servers with links of MBIT Mbit/s.
# The cell stores the models while it runs STRAKE_OLD_BIN, and is then restarted with STRAKE_BIN.
# The devices are directories in TMPDIR. The processes are in namespaces that have no way out. It needs root.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
if [ $$ != 1 ]; then
  "$here/root.sh" # may need the network
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  unshare --net --mount --pid --mount-proc --kill-child "$0" "$work" "$@" || { tail "$work/log" >&2 && exit 1; }
  exit
fi

work=$1
shift
count=18
hosts=$(seq $count)
mbit=${MBIT:-100}
without_tls=--insecure-anyone-can-read-and-destroy-data
export STRAKE_CELL=10.1.0.250:7400 STRAKE_CREDENTIALS=none

# shellcheck source=e2e/scaleout/switch.sh
. "$here/../scaleout/switch.sh"

# with_cell BINARY ARGUMENT... starts the servers, runs the benchmark, and stops them.
with_cell() {
  local binary=$1 servers
  shift
  "$binary" meta serve --dir "$work/meta" --listen "$STRAKE_CELL" $without_tls 2>>"$work/log" &
  servers=($!)
  for i in $hosts; do
    mkdir -p "$work/device$i"
    ip netns exec "host$i" "$binary" chunkd serve --device "$work/device$i" --domain "z/r/h$i" --listen "10.1.0.$i:7410" \
      --calibrate=false --read-cache 0 --scrub-cycle 0 $without_tls 2>>"$work/log" &
    servers+=($!)
  done
  "$here/root.sh" env STRAKE_BIN="$binary" PYTHONPATH="$here/../../client/python:$here/../../examples" OMP_NUM_THREADS=1 \
    python3 "$here/bench_models.py" --dir "$work" --mbit "$mbit" --servers $((${#servers[@]} - 1)) "$@"
  kill "${servers[@]}"
  wait
}

connect_hosts $count
with_cell "$STRAKE_OLD_BIN" --store "$@"
for i in $hosts; do
  tc -n "host$i" qdisc add dev uplink root tbf rate "${mbit}mbit" burst 128k latency 100ms
done
with_cell "$STRAKE_BIN" "$@"
