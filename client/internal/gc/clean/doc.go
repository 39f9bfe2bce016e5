// Package clean works out which blocks of a segment are live, which segments a map root retires,
// and which blocks are out of order. It is pure. Package collect chooses the segments to empty, and
// package gc moves their blocks.
//
// # Which blocks are out of order
//
// See [Order]. Scattered blocks come from the application's writes, and a window is
// rewritten only if they are half of it, or a quarter if it is being read. So reordering writes at
// most two or four bytes for each byte that the application wrote.
package clean
