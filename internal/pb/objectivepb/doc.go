// Package objectivepb holds the generated messages about latency objectives that package pb, which is frozen, refers to.
// `make generate` writes them.
package objectivepb
