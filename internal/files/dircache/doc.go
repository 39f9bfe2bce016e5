// Package dircache lets a node resolve directories without a call. It learns them from the node's
// requests and replies, and follows the node's side of the rules in package dirlease.
//
// It does no I/O, keeps no time, and is not safe for concurrent use.
package dircache
