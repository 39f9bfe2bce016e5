// Package volumecmd implements the commands that manage volumes, snapshots and tags,
// and that copy data in and out of them.
package volumecmd
