// Package leafpb holds the messages of the LeafHashes service, which caches the hashes that the
// digests of tags are made of. `make generate` writes the generated part.
package leafpb
