// Package janitor is the side of a chunk server that acts as a client of its cell. It recovers and cleans
// volumes that have no writer, computes the digests of tags, and runs the name servers of file systems.
//
// The code that assembles a chunk server passes a Janitor to it, because package chunkd does not import the client.
package janitor
