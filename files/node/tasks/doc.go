// Package tasks runs the background work of a node, all of which ends when the node is closed.
package tasks
