// Package neighbors batches the reads of small files that were written together.
//
// Such files lie next to each other in a data volume, and a program that reads a tree mostly takes them
// in about that order. So a node fetches the whole aligned window around a small file, and keeps a
// bounded number of windows. A block is written only once (F1), so they cannot be stale.
//
// That pays only if much of each window is used. The cache therefore records which blocks were read of the
// last few windows, whether it has fetched those or not, and fetches only while that share is large. Shuffled
// and strided reads use little of each window, so they read just their own bytes.
package neighbors
