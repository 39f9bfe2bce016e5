// Package admission decides which chunk servers and devices may join the cell.
//
// It refuses copies of devices, stale devices, and blank directories where a drive is
// probably not mounted, and it recognizes drives that moved to another server. A [Checker]
// has no mutable state, and is safe for concurrent use.
package admission
