// Package export presents a volume as a disk. It is what the front ends below it
// share: nbd (the protocol and the kernel's client), ublk, loop and nvmet. Package
// attach runs a kernel driver as a daemon. All of them use only the public client API.
//
// A Volume differs from a client.Volume in the ways that a file system needs:
//
//	E1  While servers are unreachable, I/O waits. It fails only after
//	    Options.IOTimeout, if that is set.
//	E2  Once another writer has taken the volume, every request fails, reads too.
//	    The export never takes the volume back.
//	E3  An export continues after an interruption only if no other writer has opened
//	    the volume and every acknowledged write is still there.
//	E4  With Options.WaitForSpace, changes also wait while there is no space, as in E1.
//	E5  A writable export starts a read only within 15 s of confirming that it holds
//	    the lease. Until it can confirm that, reads wait as in E1.
//
// Requests may have any alignment and may run concurrently.
package export
