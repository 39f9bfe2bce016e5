package qos

import (
	"fmt"

	"strake/internal/layout"
)

// String formats the units that the rate has: `264 MiB/s and 4000 ops/s`.
func (r Rate) String() string {
	switch {
	case r.Ops == 0:
		return BytesText(r.Bytes)
	case r.Bytes == 0:
		return OpsText(r.Ops)
	}
	return BytesText(r.Bytes) + " and " + OpsText(r.Ops)
}

// Either formats a capacity, which can be spent in one unit or the other: `264 MiB/s or 4000 ops/s`.
func (r Rate) Either() string { return BytesText(r.Bytes) + " or " + OpsText(r.Ops) }

// BytesText formats bytes per second: `264 MiB/s`, `1.5 GiB/s`.
func BytesText(n int64) string { return layout.RoundSizeText(n) + "/s" }

// OpsText formats operations per second.
func OpsText(n int64) string { return fmt.Sprintf("%d ops/s", n) }
