// Package loop attaches a disk as a loop device over a FUSE file. It works on kernels
// that have neither ublk nor nbd.
//
// The FUSE file system holds one file, and is detached from the directory tree as soon
// as the loop device has opened that file. So it leaves no mount behind, and it ends
// when the loop device is cleared. Both layers use direct I/O, so nothing is cached
// between the device and the disk.
//
// A FUSE connection ends with its process. When the daemon dies, the device fails all
// I/O and can't be resumed.
package loop
