// Package record defines what the mount of a file system keeps in its ledger for the process that takes over, and reads the
// parts which that process needs before it has reached the cell.
package record
