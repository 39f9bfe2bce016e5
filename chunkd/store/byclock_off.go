//go:build !planted

package store

import (
	"time"

	"strake/internal/layout"
	"strake/proto/frame"
)

// These stand in for the planted bug in byclock.go.

type lastAppends struct{}

func (*lastAppends) note(func() time.Duration, layout.ShardKey)           {}
func (*lastAppends) leaseOver(func() time.Duration, layout.ShardKey) bool { return false }
func (*Store) listUnfenced(frame.ShardRef) ([]Fenced, error)              { return nil, nil }
