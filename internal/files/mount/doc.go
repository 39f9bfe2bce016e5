// Package mount shows a node.FS through FUSE. A FUSE node ID is an inode number.
//
// The kernel caches no name, so each step of a path is a lookup, which also brings fresh attributes. The node answers
// most of those for directories by itself. It keeps
// a file's pages from one open to the next only if the file's version is the same. It checks the permissions,
// and keeps locks by itself, so they hold on one node only.
package mount
