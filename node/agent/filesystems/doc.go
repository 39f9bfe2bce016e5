// Package filesystems serves the fs.* methods of the agent protocol, with the rights of the calling user.
//
// All callers with the same tenant, job and class share one node of a file system, as the programs on a
// mount do. A Pool opens it on first use, and closes it when it is idle.
package filesystems
