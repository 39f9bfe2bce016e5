package layout

import (
	"math"
	"strings"
	"testing"
	"time"
)

// checkParser checks accepted texts against their values, and rejected ones against
// the cause that the error must name.
func checkParser[T comparable](t *testing.T, parse func(string) (T, error), good map[string]T, bad map[string]string) {
	t.Helper()
	for text, want := range good {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for text, want := range bad {
		if got, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want an error with %q", text, got, err, want)
		}
	}
}

func TestParseSize(t *testing.T) {
	checkParser(t, ParseSize, map[string]int64{
		"0": 0, "4096": 4096, "010": 10, "1B": 1, "512 bytes": 512, "9223372036854775807": math.MaxInt64,
		"10G": 10 << 30, "10g": 10 << 30, "10Gi": 10 << 30, "10gib": 10 << 30, "10GIB": 10 << 30, "10 GiB": 10 << 30,
		"10\u00a0GiB": 10 << 30, " 10G\r": 10 << 30, "1T": 1 << 40, "4k": 4096, "1E": 1 << 60, ".5M": 1 << 19, "1.K": 1024,
		"10GB": 10e9, "10gb": 10e9, "1kB": 1000, "1kb": 1000, "7PB": 7e15, "4.35GB": 4_350_000_000, "8.2MB": 8_200_000, "0.1KiB": 102,
	}, map[string]string{
		"10Gb": "bits", "10Kb": "bits", "10Mb": "bits", "1Tb": "bits", "10Gbit": "bits", "10gbit": "bits", "1Gibit": "bits",
		"": "empty", "GiB": "number", "NaN": "number", "+1": "number", "-1G": "negative", "1,5G": "comma", "1,000": "comma",
		"3XB": "unknown unit", "1iB": "unknown unit", "1e3": "unexpected", "0x10": "unexpected", "1 000": "unexpected", "10G/s": "unexpected",
		"8EiB": "too large", "9223372036854775808": "too large",
	})
}

func TestParseRate(t *testing.T) {
	checkParser(t, ParseRate, map[string]int64{
		"100MiB/s": 100 << 20, "100MB/s": 100e6, "100mb/s": 100e6, "100M/S": 100 << 20, "100 MB / sec": 100e6, "100MBps": 100e6, "100M": 100 << 20, "1001/s": 1001,
	}, map[string]string{"10Gb/s": "bits", "10Gbit/s": "bits", "10Gbps": "bits", "10mbps": "bits", "1GB/h": "unexpected", "/s": "empty"})
}

func TestParseOpsRate(t *testing.T) {
	checkParser(t, ParseOpsRate, map[string]int64{"4000": 4000, "20k": 20e3, "20K/s": 20e3, "1.5M": 15e5},
		map[string]string{"1.5": "whole", "20,000": "comma", "2KiB": "unknown unit", "-5": "negative"})
}

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	checkParser(t, ParseDuration, map[string]time.Duration{
		"0": 0, "100us": 100 * time.Microsecond, "-1h": -time.Hour, "1h30m": 90 * time.Minute, "2d": 2 * day, "2D": 2 * day, "1.5d": 36 * time.Hour,
		"1d12h": 36 * time.Hour, "1d 12h": 36 * time.Hour, "2 days": 2 * day, "1w": 7 * day, "10 min": 10 * time.Minute, "5MS": 5 * time.Millisecond,
	}, map[string]string{
		"": "empty", "60": "no unit", "1d12": "no unit", "1M": "months", "1y": "unknown unit", "d": "number", "-1d": "negative",
		"200000d": "too large", "100000d100000d": "too large",
	})
}
