// Package hardware models links and drives for a cell that runs on fake time. CPU work takes no fake
// time, so these models are the only limit of such a cell. Create them inside a testing/synctest bubble.
//
// # Links
//
// Each [Host] has one link with the same rate in both directions, to a switch without a limit. A
// connection moves one piece of at most 64 KiB at a time. The piece is queued on the sender's link and on
// the receiver's, and is subject to the connection's own rate limit, which stands for the core that runs
// TLS. Connections therefore share a link equally, as TCP's would. There is no slow start, and only a
// [Fault] loses packets.
//
// On a link with a deep queue (Host.Queued), a connection has a whole receive window in flight.
// A small request then waits behind the windows of all busy connections.
//
// # Drives
//
// A [Drive] transfers one request at a time, and overlaps the latencies of all. Only the files of shards
// take time, so the model says nothing about small writes, unless AllFiles is set.
//
// With a [FlashModel], a request is also queued on some dies. A write is acknowledged from a buffer, so it
// looks cheap to its caller, while the reads that follow wait for its pages to be programmed, and now and
// then for an erase. Deleting data occupies the dies too. There is no garbage collection, and a read does
// not suspend a program or an erase.
//
// # Fake time
//
// Fake time stands still while a goroutine waits for a mutex, so no goroutine may sleep while it holds a
// contended mutex. Servers hold such a mutex while they write to a connection. A link therefore delays the
// reader.
package hardware
