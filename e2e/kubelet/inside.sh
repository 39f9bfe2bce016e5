#!/bin/bash
# Runs its arguments in network, mount and PID namespaces, with the bridge that the nodes join. It needs root.
#
# All processes and mounts end with the namespaces. Files, control groups and loop devices do not, so the script removes those.
set -euo pipefail

clean_up() {
  # A device that still has a record was never detached, so its number cannot have gone to anybody else.
  grep -rsoh --include=record '/dev/loop[0-9]\+' "$STRAKE_KUBELET_DIR"/*/node-*/rootfs/attachments |
    xargs -r losetup --detach || true
  find /sys/fs/cgroup -depth -type d -path "*/${STRAKE_KUBELET_DIR##*/}-*" -delete
  rm -rf "$STRAKE_KUBELET_DIR"
}

if [[ $$ != 1 ]]; then
  STRAKE_KUBELET_DIR=$(mktemp -d -t strake-kubelet-XXXXXX)
  export STRAKE_KUBELET_DIR
  trap clean_up EXIT
  unshare --net --mount --pid --mount-proc --kill-child "$0" "$@"
  exit
fi

printf 'nameserver 10.96.0.1\nsearch cluster.local\noptions ndots:5\n' >"$STRAKE_KUBELET_DIR/resolv.conf"
mount -t tmpfs run /run
resolver=$(readlink -m /etc/resolv.conf)
[[ -e $resolver ]] || install -D /dev/null "$resolver" # It was a link into /run.
mount --bind "$STRAKE_KUBELET_DIR/resolv.conf" "$resolver"

ip link set lo up
ip address add 10.96.0.1/32 dev lo
ip link add nodes up type bridge
ip address add 10.0.0.1/24 dev nodes
echo 1 >/proc/sys/net/ipv4/ip_forward

unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
"$@"
