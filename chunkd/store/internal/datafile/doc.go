// Package datafile keeps a bounded number of shard data files open, and writes runs of adjacent
// units to them in few calls. A Cache is safe for concurrent use; its lock is a leaf.
package datafile
