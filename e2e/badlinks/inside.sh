#!/usr/bin/env bash
# Runs its arguments beside a new cell with TLS: three metadata servers and six chunk servers. The server at ADDRESS
# is in the network namespace ADDRESS, behind the switch port pADDRESS. The command sits on the switch.
# All of it is in namespaces that have no way out, and that end with the command. STRAKE_BIN names the strake program. It needs root.
set -eu
if [ $$ != 1 ]; then
  exec unshare --net --mount --pid --mount-proc --kill-child "$0" "$@"
fi

work=/run/cell
mount -t tmpfs run /run
mkdir "$work"
ip link set lo up
# Without segmentation offload, the switch sees each packet. An MTU that was set does not follow those of the ports.
ip link add switch address 02:00:00:00:00:fa gso_max_segs 1 type bridge
ip link set switch mtu 9000 up
ip address add 10.1.0.250/24 dev switch

export STRAKE_CELL=10.1.0.11:7400,10.1.0.12:7400,10.1.0.13:7400 STRAKE_CREDENTIALS=$work/credentials STRAKE_REAL_LINKS=1 HOME=$work
"$STRAKE_BIN" ca init >/dev/null

serve() { # serve ADDRESS ARGUMENTS...
  ip netns add "$1"
  ip link add "p$1" mtu 9000 type veth peer uplink mtu 9000 netns "$1"
  ip link set "p$1" master switch up
  ip -n "$1" address add "$1/24" dev uplink
  ip -n "$1" link set uplink gso_max_segs 1 up
  ip -n "$1" link set lo up
  mkdir "$work/$1"
  mount -t tmpfs -o size=64G device "$work/$1"
  # A veth negotiates no speed, so the server sees a stand-in for the files of a physical port.
  mkdir -p "/run/ports/$1/uplink/device"
  echo 25000 >"/run/ports/$1/uplink/speed"
  # shellcheck disable=SC2016
  ip netns exec "$1" sh -c 'mount --bind "$0" /sys/class/net && exec "$@"' "/run/ports/$1" "$STRAKE_BIN" "${@:2}" 2>>"$work/log" &
}
for host in 10.1.0.{11..13}; do
  serve "$host" meta serve --dir "$work/$host" --listen "$host:7400" --peers "$STRAKE_CELL"
done
for host in 10.1.0.{1..6}; do
  serve "$host" chunkd serve --device "$work/$host" --domain "z/r/$host" --listen "$host:7410" --calibrate=false --read-cache 0
done
"$@" || { tail -n 60 "$work/log" >&2 && exit 1; }
