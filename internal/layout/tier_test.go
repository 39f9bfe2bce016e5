package layout

import (
	"errors"
	"testing"

	"strake/internal/errs"
)

func TestParseTier(t *testing.T) {
	for text, want := range map[string]Tier{"": Hot, "hot": Hot, "HOT": Hot, " warm\r\n": Warm} {
		if got, err := ParseTier(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	if _, err := ParseTier("cold"); !errors.Is(err, errs.InvalidArgument) {
		t.Errorf("cold: got %v", err)
	}
}
