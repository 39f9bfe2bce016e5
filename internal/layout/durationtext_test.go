package layout

import (
	"testing"
	"time"
)

func TestDurationTextIsExactToTheSecond(t *testing.T) {
	for d, want := range map[time.Duration]string{0: "0 s", 24 * time.Hour: "24 h", 90 * time.Minute: "1 h 30 min", 169 * time.Hour: "7 days 1 h", 61500 * time.Millisecond: "1 min 1 s"} {
		if got := DurationText(d); got != want {
			t.Errorf("%v: got %q, want %q", d, got, want)
		}
	}
}
