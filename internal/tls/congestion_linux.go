package tls

import (
	"strings"

	"golang.org/x/sys/unix"
)

// unpace takes a socket off BBR where that is the machine's default. BBR is made for
// long paths: it spaces packets by timers, which within a cell costs a third of a large
// read's processor time, and now and then sends next to nothing for 200 ms to measure
// the round trip. Any other choice, such as DCTCP, is left alone.
// CUBIC may need a privilege, Reno does not; where both are refused BBR works too.
func unpace(fd int) {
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
