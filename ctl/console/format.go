package console

import (
	"fmt"
	"html/template"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"strake/ctl/activity"
	"strake/internal/layout"
)

// none stands for a value that does not exist.
const none = "–"

// functions are those that templates can call. The ones for numbers take any numeric type.
var functions = template.FuncMap{
	"size":      func(n any) string { return layout.ShortSizeText(number(n)) },
	"rate":      func(n any) string { return unlessZero(number(n), throughput.Text) },
	"latency":   func(n any) string { return unlessZero(number(n), latency.Text) },
	"ops":       func(n any) string { return unlessZero(number(n), countText) },
	"count":     func(n any) string { return countText(number(n)) },
	"plural":    func(n any, noun string) string { return plural(number(n), noun) },
	"percent":   percentText,
	"burn":      activity.BurnText,
	"caveats":   activity.Caveats,
	"ratio":     func(part, whole any) float64 { return ratio(number(part), number(whole)) },
	"width":     func(fraction float64) string { return fmt.Sprintf("%.1f%%", 100*min(fraction, 1)) },
	"duration":  durationText,
	"seconds":   func(n uint64) string { return durationText(time.Duration(n) * time.Second) },
	"clock":     func(t time.Time) string { return t.Local().Format(time.TimeOnly) },
	"date":      dateText,
	"tone":      tone,
	"stateText": activity.StateText,
	"join":      strings.Join,
	"color":     classColor,
	"spans":     spans,
}

func number(n any) float64 { return reflect.ValueOf(n).Convert(reflect.TypeFor[float64]()).Float() }

func ratio(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return part / whole
}

func unlessZero(v float64, text func(float64) string) string {
	if v == 0 {
		return none
	}
	return text(v)
}

// countText formats a non-negative number with commas: 12,000.
func countText(v float64) string {
	text := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func plural(n float64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return countText(n) + " " + noun
}

func percentText(fraction float64) string {
	if fraction > 0 && fraction < 0.005 {
		return "<1%"
	}
	return fmt.Sprintf("%.0f%%", 100*fraction)
}

// durationText formats the two largest units of a duration.
func durationText(d time.Duration) string {
	switch s := int64(math.Round(d.Seconds())); {
	case d > 0 && d < time.Second:
		return latency.Text(float64(d))
	case s < 60:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return fmt.Sprintf("%d min %d s", s/60, s%60)
	case s < 48*3600:
		return fmt.Sprintf("%d h %d min", s/3600, s/60%60)
	default:
		return fmt.Sprintf("%d d %d h", s/86400, s/3600%24)
	}
}

func dateText(t time.Time) string {
	if t.IsZero() {
		return none
	}
	return t.Local().Format(time.DateTime)
}

// tone returns the CSS class for the state of a server, a device or a volume.
func tone(state string) string {
	switch state {
	case "up", "open", "healthy", "serving", "valid":
		return "good"
	case "limping", "draining", "recovering", "impaired", "degraded", "starting", "restoring", "not-renewed":
		return "warn"
	case "down", "dead", "lost", "undecided", "at-risk", "failing":
		return "bad"
	}
	return "plain"
}

// classColor returns the number of a class's color in the style sheet. The built-in classes
// have the first four, and the others share four more.
func classColor(number uint32) int {
	if number <= 4 {
		return int(number)
	}
	return 5 + int(number%4)
}

// span is a piece of a message.
type span struct {
	Text string
	Code bool
}

// command matches a command in backticks, or one that ends a line of advice.
var command = regexp.MustCompile("`([^`\n]+)`|(?m:(?:^|: )(strake [a-z][^\n;]*))")

// spans splits a message into prose and commands.
func spans(message string) (list []span) {
	at := 0
	for _, m := range command.FindAllStringSubmatchIndex(message, -1) {
		prose, start, end := m[0], m[2], m[3]
		if start < 0 {
			prose, start, end = m[4], m[4], m[5]
		}
		list, at = append(list, span{message[at:prose], false}, span{message[start:end], true}), m[1]
	}
	return append(list, span{message[at:], false})
}
