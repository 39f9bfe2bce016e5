// Package leasetime decides how long a node keeps a file's write lease after another node has asked
// for it. It is pure.
package leasetime
