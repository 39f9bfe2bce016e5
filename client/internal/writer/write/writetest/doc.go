// Package writetest is an in-memory cell for tests of the write path and recovery. Its servers can crash and
// lose data, its metadata service can become unreachable, and its messages are reordered. A Driver runs a
// real write.Core against the cell and checks every action.
//
// All randomness comes from one source, so a seed determines the history.
package writetest
