package network

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyKernelsThatAreKnownToBeSafeClampWindows(t *testing.T) {
	for _, c := range []struct {
		release, build string
		safe           bool
	}{
		{"5.15.0-185-generic", "#195-Ubuntu SMP", false},
		{"6.5.0-44-generic", "#44~22.04.1-Ubuntu SMP", false},
		{"6.8.0-31-generic", "#31-Ubuntu SMP", true},
		{"5.14.0-427.el9.x86_64", "#1 SMP", false},
		{"4.18.0-553.el8.x86_64", "#1 SMP", false},
		{"5.10.0-32-amd64", "#1 SMP Debian 5.10.223-1 (2024-08-10)", false},
		{"6.1.0-9-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.1.27-1 (2023-05-08)", false},
		{"6.1.0-37-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.1.140-1 (2025-05-22)", true},
		{"6.6.1", "", false},
		{"6.6.80+", "", true},
		{"7.0.0-rc1", "", true},
		{"", "", false},
	} {
		if got := clampIsSafe(c.release, c.build); got != c.safe {
			t.Errorf("%s %s: safe is %v, want %v", c.release, c.build, got, c.safe)
		}
	}
}

func TestNoWindowIsClampedOnAnUnsafeKernel(t *testing.T) {
	defer func(real func() bool) { kernelClampsSafely = real }(kernelClampsSafely)
	kernelClampsSafely = func() bool { return false }
	conn, _ := loopbackPair(t)
	window := NewReceiveWindow(conn)
	const limit = 12345
	window.Limit(limit, 1<<20)
	window.control(func(fd int) {
		clamp, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP)
		if err != nil || clamp == limit || window.CanLimit() {
			t.Errorf("the clamp is %d (%v), and CanLimit says %v", clamp, err, window.CanLimit())
		}
	})
}
