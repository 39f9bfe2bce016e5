// Package janitor starts and stops a chunk server's background maintenance: rebuilds
// (chunkd/internal/rebuild), and scrubs and sweeps for orphans (chunkd/internal/scrub).
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package janitor
