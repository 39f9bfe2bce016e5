//go:build !strake_rdma

package verbs

import "errors"

// Built reports whether this program can use RDMA.
const Built = false

// Open always fails.
func Open(Port) (Queue, error) { return nil, errors.ErrUnsupported }
