package qos

import (
	"math"
	"testing"
)

func TestRatesReadAsPeopleWriteThem(t *testing.T) {
	for want, r := range map[string]Rate{
		"0 B/s":                  {},
		"264 MiB/s":              {Bytes: 264 << 20},
		"50 ops/s":               {Ops: 50},
		"1.5 GiB/s and 50 ops/s": {3 << 29, 50},
		"-8 EiB/s":               {Bytes: math.MinInt64},
	} {
		if got := r.String(); got != want {
			t.Errorf("%#v: got %q, want %q", r, got, want)
		}
	}
}
