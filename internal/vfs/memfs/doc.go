// Package memfs is a vfs.FS in memory for tests and the simulator. It models power cuts that
// lose or tear what was not synced, corruption, and lost or misdirected writes. One mutex
// guards the whole file system.
//
// After a power cut:
//
//	I1  The bytes, holes and length as of the last Sync survive, except where later
//	    un-synced calls on the same file replaced them.
//	I2  A sector holds its bytes as they were at one moment since the last Sync:
//	    a later write to a sector never survives without an earlier one.
//	I3  A file that grew may have its new length without its new bytes, which
//	    then read as zeros.
//	I4  What was written past a lost truncation is lost with it.
//	I5  A rename is atomic. A file that had a name at every moment since the last
//	    SyncDir still has one, unless its directory was lost.
//	I6  A file or directory whose own name was not synced may be gone, along with
//	    everything that was synced in it.
//	I7  The same calls and the same random source give the same state.
package memfs
