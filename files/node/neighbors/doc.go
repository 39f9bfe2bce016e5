// Package neighbors batches the reads of small files that were written together.
//
// Such files lie next to each other in a data volume, and a program that reads a tree mostly takes them
// in about that order. So a node fetches the whole aligned window around a small file, and keeps a
// bounded number of windows. A block is written only once (F1), so they cannot be stale.
//
// This pays off only if much of each window is used. The cache therefore records which blocks of the last
// few windows were read, whether or not it fetched those windows. It fetches only while a large share of
// the blocks is read. Shuffled and strided reads use little of each window, so they read just their own
// bytes.
package neighbors
