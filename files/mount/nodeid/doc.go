// Package nodeid translates between inodes and the node IDs by which the kernel names them.
package nodeid
