// Package janitor starts and stops a chunk server's background maintenance: rebuilds
// (chunkd/internal/rebuild), and scrubs and sweeps for orphans (chunkd/internal/scrub).
package janitor
