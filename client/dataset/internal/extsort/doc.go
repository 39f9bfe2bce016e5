// Package extsort sorts more key-value pairs than fit in memory.
//
// A Sorter buffers pairs, writes each full buffer as a sorted run to one temporary
// file, and merges the runs when it is read. The file has no name, so a crash leaves
// nothing behind. A Sorter is not safe for concurrent use.
package extsort
