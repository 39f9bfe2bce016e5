package bench

import (
	"testing"

	"strake/ctl/bench/cases"
	"strake/internal/errs"
)

// TestACellInUseIsNotMeasured: the matrix drains servers.
func TestACellInUseIsNotMeasured(t *testing.T) {
	o := Options{Binary: "/nonexistent", Seconds: 1, Repeat: 1, Clients: 1, Size: 16 * cases.MiB, Cell: "127.0.0.1:1", Volume: "v", Progress: func(Event) {}}
	if _, err := Interfere(t.Context(), o, ""); errs.KindOf(err) != errs.InvalidArgument {
		t.Errorf("%v, want it refused", err)
	}
}
