package qoscmd

import "testing"

func TestDSCPIsANumberOrAStandardName(t *testing.T) {
	for text, want := range map[string]dscpValue{"0": 0, "63": 63, "010": 10, "0x2e": 46, " ef ": 46, "AF11": 10, "af43": 38, "CS0": 0, "CS7": 56, "LE": 1} {
		if got := dscpValue(7); got.Set(text) != nil || got != want {
			t.Errorf("%q gives %d, want %d", text, got, want)
		}
	}
	for _, text := range []string{"", "64", "184", "-1", "AF14", "AF51", "CS8", "0x", "fast"} {
		if new(dscpValue).Set(text) == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
