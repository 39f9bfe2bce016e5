package layout

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// sizeUnits returns the units of sizes. Each is 1024 times the one before.
func sizeUnits() []string { return []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"} }

// SizeText formats a number of bytes for display: `1.5 GiB`, `2.0 GiB`.
func SizeText(n uint64) string {
	units := sizeUnits()
	v, i := float64(n), 0
	for v >= 1024 && i < len(units)-1 {
		v /= 1024
		i++
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", v, units[i])
}

// RoundSizeText is SizeText for a size that is often a round number, or that a user supplied and may be
// negative: `1.5 GiB`, `2 GiB`.
func RoundSizeText(n int64) string {
	sign, size := "", uint64(n)
	if n < 0 {
		sign, size = "-", -size
	}
	return sign + strings.Replace(SizeText(size), ".0 ", " ", 1)
}

// CoarseSizeText formats a size in whole KiB or MiB, or in tenths of a GiB: `4 KiB`, `1.5 GiB`.
func CoarseSizeText(n float64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", n/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.0f MiB", n/(1<<20))
	}
	return fmt.Sprintf("%.0f KiB", n/(1<<10))
}

// ShortSizeText formats a size with about three digits: `1.5 GiB`, `640 MiB`.
func ShortSizeText(n float64) string { return ScaledText(n, 1024, sizeUnits()...) }

// ScaledText formats a number with about three digits in the largest unit that fits. Each unit
// is step times the one before.
func ScaledText(v, step float64, units ...string) string {
	for ; v >= step-0.5 && len(units) > 1; units = units[1:] {
		v /= step
	}
	if v >= 100 {
		v = math.Round(v)
	}
	return strconv.FormatFloat(math.Round(v*10)/10, 'f', -1, 64) + " " + units[0]
}

// ExactSizeText formats a size as a flag takes it, in the largest unit that divides it and is at most
// maxUnit bytes: `1536MiB`, `1000`.
func ExactSizeText(n, maxUnit int64) string {
	units := sizeUnits()
	for i := len(units) - 1; i > 0 && n != 0; i-- {
		if unit := int64(1) << (10 * i); unit <= maxUnit && n%unit == 0 {
			return fmt.Sprintf("%d%s", n/unit, units[i])
		}
	}
	return strconv.FormatInt(n, 10)
}
