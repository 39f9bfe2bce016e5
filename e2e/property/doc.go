// Package property applies random operations to a volume, and compares the volume, its snapshots and its
// clones with byte arrays. The operations are writes, discards, flushes, snapshots, clones, rollbacks,
// removals, resizes, reopens, crashes and cleaning. Any subsequence of a history is valid by itself, so a
// failing history can be shrunk to a short one. The package starts no cell. Tests supply one, either in their
// own process or as separate processes.
package property
