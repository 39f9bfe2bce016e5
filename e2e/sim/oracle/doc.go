// Package oracle holds the checkers of the simulation. An [Oracle] observes what clients
// submit and read, what their cores claim, and what the metadata log decides, and it fails
// the run when a guarantee is broken. It has no knowledge of the planted bugs.
//
// Each property has a file: durable.go (P1), prefix.go (P2), reads.go (P3), onewriter.go
// (P4), immutable.go (P5), fresh.go (P8), seals.go and placement.go.
//
// A block's content names its volume, block number and version. A [History] keeps each
// block's versions, with the seq and epoch of their stripes. The log says where each epoch
// was cut off. These determine exactly what any reader must see, so nothing is inferred from what is read.
package oracle
