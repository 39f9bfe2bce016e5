#!/usr/bin/env bash
# Gives the packets that are marked AF41 priority over all others that leave a network interface.
# Usage: prioritize.sh INTERFACE MEGABITS
set -eu
device=$1 speed=$2

tc qdisc add dev "$device" root handle 1: htb default 20
tc class add dev "$device" parent 1: classid 1:1 htb rate "${speed}mbit" quantum 65536
tc class add dev "$device" parent 1:1 classid 1:10 htb rate "$((speed / 2))mbit" ceil "${speed}mbit" quantum 65536 prio 0
tc class add dev "$device" parent 1:1 classid 1:20 htb rate "$((speed / 2))mbit" ceil "${speed}mbit" quantum 65536 prio 1
# The queue of unmarked packets holds 20 ms, as a switch with deep buffers does.
tc qdisc add dev "$device" parent 1:20 bfifo limit "$((speed * 2500))"
# The DSCP is the upper six bits of this field, and AF41 is 34.
tc filter add dev "$device" parent 1: protocol ip u32 match ip dsfield 0x88 0xfc flowid 1:10
