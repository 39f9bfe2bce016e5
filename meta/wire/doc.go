// Package wire converts between the messages of the metadata API and the values of
// package state. It holds no state.
//
// Functions that end in In read a request. They reject only what the smaller type cannot
// hold, and leave all other checks to the state machine. Functions that end in Out build
// a reply.
package wire
