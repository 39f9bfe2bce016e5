// Package calibrate measures a device's throughput for large reads and writes, and its
// IOPS for 4 KiB ones. An [Estimate] follows the capacity of its disk afterwards, from the kernel's counters.
//
// The package owns the procedure and its bounds. It does not own the device or store the result. The device's
// scheduler dispatches each I/O as background work, so foreground requests have priority. I/O that other users
// complete during the measurement counts towards the result, because the device performed it.
//
// There are four phases, and each takes up to a fifth of the time. A read phase ends early once it has read its
// part of the file, because a second pass would measure the page cache. Enough I/Os are in flight to keep a device
// busy, and a phase starts no I/O after its time is up.
//
// Run is safe for concurrent use on different devices.
package calibrate
