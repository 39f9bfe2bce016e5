// Package socket reads and writes the data connections that a chunk server serves.
//
// Reads and writes of a socket that never wait are made without telling the Go scheduler:
// telling it wakes its watchdog thread when the process was idle, as it is between two
// small requests, and lets it take the processor away in the middle of a large copy.
// Waiting is left to the poller. Other streams than sockets are used as they are.
package socket
