// Package errand exists only to preserve a released name.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
//
// Deprecated: the chunk server no longer uses this package.
package errand

import "strake/chunkd/internal/bounded"

// Errand limits the wait for a recurring call to a disk that may hang.
type Errand = bounded.Call
