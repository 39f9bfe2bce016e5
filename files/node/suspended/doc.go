// Package suspended has the state with which a node moves to another process. The node keeps its
// session, so its programs keep their files and locks, and the name server sees only a pause in the
// heartbeats.
//
// The types are a stored format: later releases must read what this one has written.
package suspended
