// Package janitor starts and stops a chunk server's background maintenance: rebuilds
// (chunkd/internal/rebuild), and scrubs and sweeps for orphans (chunkd/internal/scrub).
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
package janitor
