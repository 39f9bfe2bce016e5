// Package peerpb holds the gRPC service with which agents fetch tags from each other. Package node/peers
// implements both ends.
package peerpb
