#!/usr/bin/env bash
# Runs its arguments beside a new cell of real processes, each of whose chunk servers has a link of 100 Mbit/s in
# both directions. The command and the metadata server sit on the switch, with no limit. The devices are in memory.
# All of it is in namespaces that have no way out, and that end with the command.
# STRAKE_BIN names the strake program, and STRAKE_SHAPED_SERVERS the number of chunk servers. It needs root.
set -eu
if [ $$ != 1 ]; then
  exec unshare --net --mount --pid --mount-proc --kill-child "$0" "$@"
fi

work=/run/cell
mount -t tmpfs run /run
mkdir "$work"
ip link set lo up
ip link add switch mtu 9000 address 02:00:00:00:00:fa type bridge
ip address add 10.1.0.250/24 dev switch
ip link set switch up

export STRAKE_CELL=10.1.0.250:7400 STRAKE_CREDENTIALS=none HOME=$work XDG_CACHE_HOME=$work
without_tls=--insecure-anyone-can-read-and-destroy-data
shaping=(root tbf rate 100mbit burst 128k latency 100ms)
"$STRAKE_BIN" meta serve --dir "$work/meta" --listen "$STRAKE_CELL" $without_tls 2>>"$work/log" &

for i in $(seq "$STRAKE_SHAPED_SERVERS"); do
  ip netns add "host$i"
  ip link add "port$i" mtu 9000 type veth peer uplink mtu 9000 netns "host$i"
  ip link set "port$i" master switch up
  ip -n "host$i" address add "10.1.0.$i/24" dev uplink
  ip -n "host$i" link set uplink up
  ip -n "host$i" link set lo up
  tc qdisc add dev "port$i" "${shaping[@]}"
  tc -n "host$i" qdisc add dev uplink "${shaping[@]}"
  mkdir "$work/device$i"
  mount -t tmpfs -o size=64G device "$work/device$i"
  ip netns exec "host$i" "$STRAKE_BIN" chunkd serve --device "$work/device$i" --domain "z/r/h$i" --listen "10.1.0.$i:7410" \
    --calibrate=false --read-cache 0 --scrub-cycle 0 $without_tls 2>>"$work/log" &
done
"$@" || { tail "$work/log" >&2 && exit 1; }
