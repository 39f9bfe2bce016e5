// Package applog is a device's append log. It makes small appends of all shards durable with one
// write and one sync, in a fixed number of preallocated files. The store moves the records of
// a full file to the data files, and then returns the file for reuse. After a restart Scan
// returns the records that were not moved.
//
// Log.writeMu is held across a write and its sync, and is taken before Log.mu.
package applog
