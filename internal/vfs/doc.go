// Package vfs is the interface between strake and its disks.
//
// Every byte that a chunk server or a metadata server stores goes through FS and File. OS is
// the real file system and package memfs is one in memory. Package faultfs injects errors into
// another FS, and Shape gives it the speed of another device. All pass the suite in vfstest.
//
// An Engine does batches of direct reads without a thread for each; package kio has its kernel
// interfaces. Keep a file to either direct or buffered I/O: Linux reports a direct write that
// ends next to a dirty page as a failure of the next sync.
//
// strake makes these assumptions about a disk: a write that was not synced may be lost or kept, whole or
// torn at 512-byte sectors, in any order relative to other unsynced writes. A directory change
// that was not followed by SyncDir may be lost. Synced writes and directory changes survive.
//
// OS leaves ordering to the kernel. Shape and faultfs hold their locks only to count, never
// during a call to the FS below or a sleep.
package vfs
