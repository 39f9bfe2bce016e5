// Package leaderlink lets strake's own packages call the metadata leader through a client.Cell. This avoids
// adding to the client's public API, in which every name must be supported permanently.
package leaderlink

import (
	"google.golang.org/grpc"

	"strake/internal/privatefield"
)

// Backend is what a client.Cell has in its private field.
type Backend interface {
	Leader() grpc.ClientConnInterface
}

// Of returns a cell's connection to its leader. Calls on it follow a change of leader, and return typed errors.
func Of[B Backend](cell privatefield.Holder[B]) grpc.ClientConnInterface {
	return (*privatefield.In(cell)).Leader()
}
