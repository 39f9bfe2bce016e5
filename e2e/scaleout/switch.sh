# shellcheck shell=bash
# Source this file as root, in new network and mount namespaces.

# connect_hosts COUNT mounts an empty /run, and connects the namespaces host1, host2 and so on to a switch at 10.1.0.250.
# Host N has the address 10.1.0.N on its interface uplink, whose other end is portN.
connect_hosts() {
  local i
  mount -t tmpfs run /run
  ip link set lo up
  ip link add switch mtu 9000 address 02:00:00:00:00:fa type bridge
  ip address add 10.1.0.250/24 dev switch
  ip link set switch up
  for i in $(seq "$1"); do
    ip netns add "host$i"
    ip link add "port$i" mtu 9000 type veth peer uplink mtu 9000 netns "host$i"
    ip link set "port$i" master switch up
    ip -n "host$i" address add "10.1.0.$i/24" dev uplink
    ip -n "host$i" link set uplink up
    ip -n "host$i" link set lo up
  done
}
