package network

import (
	"testing"

	"golang.org/x/sys/unix"

	"strake/internal/skiptest"
)

func TestBBRIsReplacedAndNothingElse(t *testing.T) {
	for before, stays := range map[string]bool{"bbr": false, "reno": true} {
		t.Run(before, func(t *testing.T) {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(fd)
			if err := unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, before); err != nil {
				skiptest.Unsupported(t, skiptest.Kernel, "this kernel does not offer it: %v", err)
			}
			avoidBBR(fd)
			after, err := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
			if err != nil || (after == before) != stays {
				t.Errorf("it became %q (%v)", after, err)
			}
		})
	}
}
