// Package disk is the disk of a simulated chunk server: a store's files in memory, what a
// power cut leaves of them, and the places where corruption can be injected.
//
// A store has goroutines of its own (Pebble's, and the one that empties its log). Pebble's
// files are in a second file system, so that its background work cannot shift the random
// draws for the data files.
package disk
