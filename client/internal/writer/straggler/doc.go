// Package straggler finds the servers that hold up a wide writer. It is pure, and not safe for
// concurrent use.
//
// Writes are acknowledged in order, so a writer that uses a hundred servers at once runs at the pace
// of the slowest. No timeout finds a server that is steadily slow, since each is measured by its own
// past. A [Tracker] compares the servers with each other. One that is far slower rests for so long that
// trying it again costs little, and if it is still slow then, the writer leaves it.
package straggler
