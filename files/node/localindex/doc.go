// Package localindex loads a file system's index into the memory of a node, which can then read it
// without a name server. That serves snapshots, checks and salvages.
package localindex
