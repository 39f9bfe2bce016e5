// Package writebuf manages the memory of a node's writes. A Buffer collects consecutive bytes of one
// file, and a Window bounds the buffers that are on their way to the servers.
package writebuf
