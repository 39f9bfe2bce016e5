package activity

import (
	"fmt"
	"math"
)

// KeptText formats the share of requests that were on time. It rounds down, so 100% means that none was late.
func KeptText(kept float64) string { return fmt.Sprintf("%.3f%%", 100*(1-roundUp(1-kept, 5))) }

// BurnText formats a burn rate. It rounds up, so a missed objective never shows a rate of 1.
func BurnText(burn float64) string { return fmt.Sprintf("%.2f", roundUp(burn, 2)) }

// lateText formats the share of requests that were late, rounded up.
func lateText(late float64) string { return fmt.Sprintf("%.1f%%", 100*roundUp(late, 3)) }

// roundUp rounds x, which is not negative, up to a number of decimals.
func roundUp(x float64, decimals int) float64 {
	const floatError = 1e-13 // keeps 0.07000000000000001 from becoming 0.08
	scale := math.Pow10(decimals)
	return math.Ceil(max(0, x-floatError)*scale) / scale
}
