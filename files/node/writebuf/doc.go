// Package writebuf manages the memory of a node's writes. A Buffer collects consecutive bytes of one
// file, and a Window bounds the buffers that are in flight to the servers.
package writebuf
