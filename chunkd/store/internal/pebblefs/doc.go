// Package pebblefs lets Pebble run on a vfs.FS, so that its stores see the same power cuts, faults and device
// speeds as other files.
//
// Pebble's file names are resolved below one directory and cannot leave it; a leading slash is ignored. Features
// that vfs.FS lacks are no-ops, as Pebble allows: Preallocate and Prefetch do nothing, and every file has the same
// device id. SyncTo starts write-back and guarantees nothing, as Pebble expects.
package pebblefs
