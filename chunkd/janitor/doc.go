// Package janitor starts and stops a chunk server's background maintenance: rebuilds
// (chunkd/rebuild), and scrubs and sweeps for orphans (chunkd/scrub).
package janitor
