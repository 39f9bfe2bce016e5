// Package socket reads and writes the data connections that a chunk server serves.
//
// Non-blocking socket reads and writes are raw system calls that bypass the Go scheduler. Notifying the scheduler
// would wake its monitor thread if the process was idle, as it is between two small requests. It would also let
// the scheduler take the processor away in the middle of a large copy. Waiting is left to the network poller.
// Streams other than sockets use their ordinary methods.
package socket
