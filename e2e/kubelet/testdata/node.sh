#!/bin/bash
# The first process of a node. Its arguments are the node's number and name.
set -euo pipefail
number=$1 name=$2
exec >>/var/log/node.log 2>&1

mount --make-rshared /
ip link set lo up
ip address add "10.0.0.1$number/24" dev uplink
ip link set uplink up
ip route add default via 10.0.0.1

# The node has its own /dev, in which the kernel creates nothing.
mknod -m 666 /dev/fuse c 10 229
mknod /dev/kmsg c 1 11
mknod /dev/loop-control c 10 237
for i in {0..63}; do mknod "/dev/loop$i" b 7 "$i"; done

# kubelet would change these settings for the whole machine. It sees files with the values that it wants instead.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  path=/proc/sys/${setting%=*}
  [[ -e $path ]] || continue
  echo "${setting#*=}" >"/run/${path##*/}"
  mount --bind "/run/${path##*/}" "$path"
done

# In version 2, a control group that has children with controllers can have no processes.
if [[ -f /sys/fs/cgroup/cgroup.controllers ]]; then
  mkdir /sys/fs/cgroup/init
  echo $$ >/sys/fs/cgroup/init/cgroup.procs
  sed 's/[a-z_]\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi

mkdir -p /etc/cni/net.d
cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "ipam": {"type": "host-local", "subnet": "10.244.$number.0/24"}}]}
END

# The test looks for this limit in a pod.
(ulimit -l 4321 && exec containerd --config /test/containerd.toml) >/var/log/containerd.log 2>&1 &
until ctr version >/dev/null; do sleep 0.2; done
ctr --namespace k8s.io images import /images.tar
/programs/kubelet --config /test/kubelet.yaml --kubeconfig /etc/kubeconfig --hostname-override "$name" --node-ip "10.0.0.1$number" \
  --node-labels "strake.test/role=${name/#[ab]/worker}" >/var/log/kubelet.log 2>&1 &
wait -n
