// Package standby has the jobs that chunk servers run for standbys. A job reads the store and the replica, has package follow
// decide, and carries that out. It never changes the store. Package meta/internal/standby has the leader's part, and the
// invariants that make an interrupted job harmless.
package standby
