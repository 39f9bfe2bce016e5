package layout

import (
	"fmt"
	"strings"
	"time"
)

// DurationText returns a duration to the second, such as "24 h", "1 h 30 min" or "7 days".
func DurationText(d time.Duration) string {
	const day = 24 * time.Hour
	var parts []string
	if d >= 2*day {
		parts, d = append(parts, fmt.Sprintf("%d days", d/day)), d%day
	}
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{time.Hour, "h"}, {time.Minute, "min"}, {time.Second, "s"}} {
		if d >= unit.length {
			parts, d = append(parts, fmt.Sprintf("%d %s", d/unit.length, unit.name)), d%unit.length
		}
	}
	if len(parts) == 0 {
		return "0 s"
	}
	return strings.Join(parts, " ")
}
