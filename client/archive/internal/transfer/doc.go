// Package transfer moves the data of one image between a volume and a store. A Builder uploads the blocks that differ
// from a base image, and the other functions download an image and check it against its digest.
package transfer

// Workers is the minimum number of chunks in flight; package membudget may allow more. Each chunk takes
// format.ChunkBytes of memory.
const Workers = 16
