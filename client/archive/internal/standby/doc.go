// Package standby implements the jobs that chunk servers run for standbys. A job reads the store and the replica, lets
// package follow decide what to do, and carries out the decisions. It never changes the store. Package
// meta/standby implements the leader's part, and lists the invariants that make an interrupted job
// harmless.
//
// A job brings a replica up to date in steps. A step copies one archive to the replica, where it becomes a
// snapshot, a tag or a checkpoint. Package follow defines the other terms.
package standby
