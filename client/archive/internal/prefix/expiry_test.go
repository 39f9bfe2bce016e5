package prefix

import (
	"testing"

	"strake/internal/errs"
)

func FuzzDecodeExpiries(f *testing.F) {
	f.Add([]byte(`{"monday":{"origin":{"cell":"c","volume":1,"snapshot":2},"at":"2027-01-01T00:00:00Z"}}`))
	f.Add([]byte(`{"monday":{"at":"2027-01-01T00:00:00Z"},"tuesday":7}`))
	f.Fuzz(func(t *testing.T, p []byte) {
		if e, err := decodeExpiries(p); err != nil && (e != nil || errs.KindOf(err) != errs.Corrupt) {
			t.Errorf("a malformed object gives the dates %v, and %v", e, err)
		}
	})
}
