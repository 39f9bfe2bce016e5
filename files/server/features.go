package server

import (
	"maps"
	"slices"

	"strake/files"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// This file keeps apart an index's features and the nodes that do not honor them (invariant F15 of package files).
//
// A server of release 0.6.0 refuses a request that names features. So a node may name them only after a reply from
// this server, and its second heartbeat is the first request that is sure to follow one.

// heartbeatsToDeclare is the number of heartbeats after which a node that has named no features has none.
const heartbeatsToDeclare = 2

// declaration is what a node has said about its features since this server has known its session.
type declaration struct {
	features   files.Features
	heartbeats int
}

func (d *declaration) learn(r *filespb.Request) {
	if r.GetHeartbeat() != nil {
		d.heartbeats++
	}
	if r.Features != 0 || r.GetHeartbeat() != nil { // Another process may have continued the session.
		d.features = files.Features(r.Features)
	}
}

func (d declaration) isKnown() bool { return d.features != 0 || d.heartbeats >= heartbeatsToDeclare }

// lacks returns the features that the node is known not to honor.
func (d declaration) lacks() files.Features {
	if !d.isKnown() {
		return 0
	}
	return files.AllFeatures &^ d.features
}

// checkFeatures refuses a node that does not honor all features in use. It may still end its session.
func checkFeatures(r *filespb.Request, inUse files.Features) error {
	ofNode := r.Session != 0 && r.GetCloseSession() == nil || r.GetOpenSession() != nil
	if missing := inUse &^ files.Features(r.Features); missing != 0 && ofNode {
		// The message has the remedy, because a node that waits logs errors without their hints.
		return errs.New(errs.Version, "", "the file system has %v, which this node does not support: %s", missing, files.FeaturesHint)
	}
	return nil
}

// awaitDeclarations makes a node repeat a request that is the first to use a feature, until all other nodes have
// declared theirs or their sessions have ended. The caller holds mu.
func (s *Server) awaitDeclarations(r *filespb.Request) error {
	added := s.state.NewFeatures(r)
	if added == 0 {
		return nil
	}
	for id, node := range s.sessions {
		if !node.declared.isKnown() {
			owner, _ := s.state.Owner(id)
			return errs.New(errs.Unavailable, "", "the node %q has yet to say whether it supports %v", owner, added)
		}
	}
	return nil
}

// lacking implements names.State.Lacking. The caller holds mu.
func (s *Server) lacking(wanted files.Features) files.Session {
	for _, id := range slices.Sorted(maps.Keys(s.sessions)) {
		if wanted&^s.sessions[id].declared.features != 0 {
			return id
		}
	}
	return 0
}
