// Package errand exists only to preserve a released name.
//
// Deprecated: the chunk server no longer uses this package.
package errand

import "strake/chunkd/internal/bounded"

// Errand limits the wait for a recurring call to a disk that may hang.
type Errand = bounded.Call
