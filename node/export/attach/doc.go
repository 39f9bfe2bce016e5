// Package attach makes volumes block devices of this machine. A Daemon serves one
// device through the best driver that the kernel has.
//
// Each attachment has a directory below Host.RunDir, which is on tmpfs and so lasts
// exactly as long as the kernel's devices do:
//
//	lock      held by the daemon, or by Detach when there is none
//	record    the Attachment, as JSON
//	position  how far writes were acknowledged, updated before each acknowledgement
//	control   the daemon's socket, for Detach
//	log       the log of a daemon that runs in the background
//
// When a daemon dies, ublk and nbd devices hold their requests. The next daemon opens
// the volume with the recorded position (client.OpenOptions.Resume), and so continues
// only if every acknowledged write is there and no other writer has opened the volume.
// Otherwise it removes the device, so that a mounted file system gets I/O errors
// instead of a disk that has changed under it.
package attach
