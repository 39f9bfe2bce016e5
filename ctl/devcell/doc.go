// Package devcell runs a whole cell in one process, on loopback: one metadata server and
// several chunk servers that share a disk. `strake dev` and the tests of commands use it.
package devcell
