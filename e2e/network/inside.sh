#!/usr/bin/env bash
# Runs its arguments on a node that reaches a new cell through a router with links of 1 Gbit/s. Node, router and cell are
# network namespaces, which end with the command. STRAKE_BIN names the strake program. It needs root.
set -eu
if [ $$ != 1 ]; then
  WORK=$(mktemp -d)
  export WORK
  trap 'rm -rf "$WORK"' EXIT
  unshare --net --mount --pid --mount-proc --kill-child "$0" "$@"
  exit
fi

mount -t tmpfs run /run
ip netns attach node $$
ip netns add cell
ip netns add router
ip netns exec router sysctl -qw net.ipv4.ip_forward=1

connect() { # connect NAMESPACE SUBNET
  ip -n router link add "to-$1" type veth peer uplink netns "$1"
  ip -n router address add "$2.1/24" dev "to-$1"
  ip -n router link set "to-$1" up
  ip netns exec router "$(dirname "$0")/prioritize.sh" "to-$1" 1000
  ip -n "$1" address add "$2.2/24" dev uplink
  ip -n "$1" link set uplink up
  ip -n "$1" link set lo up
  ip -n "$1" route add default via "$2.1"
}
connect cell 10.1.0
connect node 10.2.0

export STRAKE_CELL=10.1.0.2:7400 STRAKE_CREDENTIALS=$WORK/credentials STRAKE_SHAPED_LINK=1
"$STRAKE_BIN" ca init >/dev/null
serve() { ip netns exec cell "$STRAKE_BIN" "$@" 2>>"$WORK/log" & }
serve meta serve --dir "$WORK/meta" --listen "$STRAKE_CELL"
for i in 1 2 3 4 5 6; do
  mkdir "$WORK/device$i"
  serve chunkd serve --device "$WORK/device$i" --domain "z/r/h$i" --listen "10.1.0.2:741$i" --read-cache 0 --scrub-cycle 0
done
"$@" || { tail "$WORK/log" >&2 && exit 1; }
