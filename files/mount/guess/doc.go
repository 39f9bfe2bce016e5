// Package guess has a mount's heuristics for what FUSE does not report: which files a database uses
// as shared memory, and which processes act for the holder of a lock.
//
// Both are best effort. A false positive refuses a call that would have been safe. A false negative leaves a
// program without a safeguard: a database with other file names is not restricted to one node, and a
// process that does not descend from a lock's holder can change files after that lock is lost.
// The mount guesses which processes inherited a lock only if a fusemount.Prober cannot determine that.
package guess
