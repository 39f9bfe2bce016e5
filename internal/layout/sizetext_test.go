package layout

import (
	"strings"
	"testing"
)

func TestEachKindOfSizeText(t *testing.T) {
	for n, want := range map[int64]string{
		0:          "0 B, 0 B, 0 KiB, 0 B, 0",
		1000:       "1000 B, 1000 B, 1 KiB, 1000 B, 1000",
		4096:       "4.0 KiB, 4 KiB, 4 KiB, 4 KiB, 4KiB",
		1281 << 19: "640.5 MiB, 640.5 MiB, 640 MiB, 641 MiB, 655872KiB",
		3 << 29:    "1.5 GiB, 1.5 GiB, 1.5 GiB, 1.5 GiB, 1536MiB",
		1 << 50:    "1.0 PiB, 1 PiB, 1048576.0 GiB, 1 PiB, 1024TiB",
	} {
		texts := []string{SizeText(uint64(n)), RoundSizeText(n), CoarseSizeText(float64(n)), ShortSizeText(float64(n)), ExactSizeText(n, 1<<40)}
		if got := strings.Join(texts, ", "); got != want {
			t.Errorf("%d: got %q, want %q", n, got, want)
		}
	}
	if got := RoundSizeText(-2048); got != "-2 KiB" {
		t.Errorf("-2048: got %q", got)
	}
}
