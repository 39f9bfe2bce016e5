// Package leaderlink lets strake's own packages call the metadata leader through a client.Cell. That adds nothing to the client's
// API, where every name is kept for good.
package leaderlink

import "google.golang.org/grpc"

// Link is what a client.Cell embeds.
type Link struct{ leader grpc.ClientConnInterface }

// New returns the Link of a connection.
func New(leader grpc.ClientConnInterface) Link { return Link{leader} }

func (l Link) linkedLeader() grpc.ClientConnInterface { return l.leader }

// Linked is a type that embeds a Link.
type Linked interface {
	linkedLeader() grpc.ClientConnInterface
}

// Of returns a cell's connection to its leader. Calls on it follow a change of leader, and return typed errors.
func Of(cell Linked) grpc.ClientConnInterface { return cell.linkedLeader() }
