// Package scan finds the samples in a file: the lines of a text file, or the groups of members in a
// tar file, by the rules of WebDataset. It sees each byte once and in order, so that an import can
// scan a file while it copies it, and its memory does not grow with the file.
//
// The package does no I/O. Package samples stores what it finds.
package scan
