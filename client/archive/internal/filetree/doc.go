// Package filetree turns a snapshot of a file system into images, and images back into files.
//
// The first image is the index volume. Each other image is a data volume with only the blocks that the snapshot's files
// use. A block never changes its address, so archives of one file system share their data even if files are renamed. A
// restore recreates the files, as any node would.
package filetree
