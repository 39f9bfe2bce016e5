package network

import (
	"strings"

	"golang.org/x/sys/unix"
)

// avoidBBR selects another congestion control where BBR is the machine's default. BBR paces
// packets with timers, which costs a third of a large read's CPU time within a cell, and
// it periodically stalls for 200 ms to measure the round trip. Other choices, such as DCTCP,
// are kept. CUBIC may need a privilege and Reno does not; if both are refused, BBR stays.
func avoidBBR(fd int) {
	name, err := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	if err != nil || !strings.HasPrefix(name, "bbr") {
		return
	}
	for _, other := range []string{"cubic", "reno"} {
		if unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, other) == nil {
			return
		}
	}
}
