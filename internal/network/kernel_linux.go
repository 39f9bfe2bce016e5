package network

import (
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// kernelClampsSafely reports whether the running kernel is one that clampIsSafe accepts.
var kernelClampsSafely = sync.OnceValue(func() bool {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return false
	}
	return clampIsSafe(unix.ByteSliceToString(name.Release[:]), unix.ByteSliceToString(name.Version[:]))
})

// clampIsSafe reports whether a kernel is known to handle TCP_WINDOW_CLAMP on a busy connection.
// The arguments are what uname -r and uname -v print.
//
// Linux 5.10 only stores the option, and never shrinks a window that has grown.
// Linux 5.15 never opens a window again that was zero when the option was set. The patch "tcp: fix
// mid stream window clamp" corrects that in 6.7, and the stable series 6.1 and 6.6 have it too.
// Vendors port both the fault and the fix to other versions, so those count as unsafe.
func clampIsSafe(release, build string) bool {
	var major, minor, patch int
	if _, err := fmt.Sscanf(release, "%d.%d.%d", &major, &minor, &patch); err != nil {
		return false
	}
	// Debian 12's release always says 6.1.0, and only the build names the real patch level.
	if _, level, found := strings.Cut(build, fmt.Sprintf(" Debian %d.%d.", major, minor)); found {
		_, _ = fmt.Sscanf(level, "%d", &patch) // Otherwise the release's level stands.
	}
	switch {
	case major == 6 && minor == 1:
		return patch >= 76
	case major == 6 && minor == 6:
		return patch >= 15
	}
	return major > 6 || major == 6 && minor >= 7
}
