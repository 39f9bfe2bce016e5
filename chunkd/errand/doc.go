// Package errand exists only to preserve a released name.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
//
// Deprecated: the chunk server no longer uses this package.
package errand

import "strake/chunkd/internal/bounded"

// Errand limits the wait for a recurring call to a disk that may hang.
type Errand = bounded.Call
