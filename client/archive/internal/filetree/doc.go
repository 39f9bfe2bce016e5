// Package filetree turns a snapshot of a file system into images, and images back into files.
//
// The first image is the index volume. Each other one is a data volume with only the blocks that the
// snapshot's files have. A block keeps its address for life, so archives of one file system share
// their data whatever is renamed. A restore creates the files anew, as any node would.
package filetree
