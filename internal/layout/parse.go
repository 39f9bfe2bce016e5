package layout

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// term matches a number and the unit after it at the start of a text.
var term = regexp.MustCompile(`^([0-9]+\.?[0-9]*|\.[0-9]+)[\s\p{Zs}]*(\pL*)[\s\p{Zs}]*`)

// sizeUnit matches a unit of bytes in lower case: prefix, "i" and "b", each optional.
var sizeUnit = regexp.MustCompile(`^(?:([kmgtpe])(i?))?(b|bytes?)?$`)

// perSecond matches the endings of a rate.
var perSecond = regexp.MustCompile(`(?i)\s*/\s*(s|sec|second)$`)

var errTooLarge = errors.New("the value is too large")

// ParseSize parses a number of bytes: 4096, 10G, 10Gi, 10GiB (binary) or 10GB
// (decimal), in any letter case, with an optional space before the unit. Units that
// may mean bits (Gb, Gbit) are rejected. The result is exact, except that a fraction
// of a byte is dropped.
func ParseSize(text string) (int64, error) {
	number, unit, err := onlyTerm(text)
	if err != nil {
		return 0, err
	}
	lower := strings.ToLower(unit)
	m := sizeUnit.FindStringSubmatch(lower)
	switch {
	case strings.Contains(lower, "bit"), strings.HasSuffix(lower, "bps"),
		m != nil && m[1] != "" && unit == strings.ToUpper(m[1])+"b":
		return 0, fmt.Errorf("unit %q is ambiguous: it may mean bits, and strake counts bytes", unit)
	case m == nil:
		return 0, fmt.Errorf("unknown unit %q", unit)
	case m[1] == "":
		return scale(number, 1)
	}
	base, factor := int64(1024), int64(1)
	if m[2] == "" && m[3] != "" {
		base = 1000
	}
	for range strings.Index("kmgtpe", m[1]) + 1 {
		factor *= base
	}
	return scale(number, factor)
}

// ParseRate parses bytes per second: a size, optionally followed by /s (100MiB/s), or
// by "ps" after a capital B (100MBps).
func ParseRate(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if size, ok := strings.CutSuffix(text, "Bps"); ok {
		return ParseSize(size + "B")
	}
	return ParseSize(perSecond.ReplaceAllString(text, ""))
}

// ParseOpsRate parses operations per second: 20000, 20k or 1.5M (decimal), optionally
// followed by /s.
func ParseOpsRate(text string) (int64, error) {
	number, unit, err := onlyTerm(perSecond.ReplaceAllString(strings.TrimSpace(text), ""))
	if err != nil {
		return 0, err
	}
	factor, ok := map[string]int64{"": 1, "k": 1e3, "m": 1e6}[strings.ToLower(unit)]
	switch {
	case !ok:
		return 0, fmt.Errorf("unknown unit %q", unit)
	case unit == "" && strings.Contains(number, "."):
		return 0, errors.New("not a whole number")
	}
	return scale(number, factor)
}

// ParseDuration parses what time.ParseDuration does, and also days and weeks (2d,
// 1d12h, 1w), units in words (10 min, 2 days) and any letter case. A day is 24 hours.
// A lone capital M is rejected, because it may mean months.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var total time.Duration
	for {
		number, unit, rest, err := firstTerm(text)
		if err != nil {
			return 0, err
		}
		factor, err := durationUnit(unit)
		if err != nil {
			return 0, err
		}
		n, err := scale(number, int64(factor))
		total += time.Duration(n)
		if err != nil || total < 0 {
			return 0, errTooLarge
		}
		text = rest
		if text == "" {
			return total, nil
		}
	}
}

func durationUnit(unit string) (time.Duration, error) {
	if unit == "M" {
		return 0, errors.New(`unit "M" is ambiguous: it may mean minutes or months`)
	}
	switch strings.ToLower(unit) {
	case "":
		return 0, errors.New("the number has no unit")
	case "ns", "nsec":
		return time.Nanosecond, nil
	case "us", "µs", "μs", "usec":
		return time.Microsecond, nil
	case "ms", "msec":
		return time.Millisecond, nil
	case "s", "sec", "secs", "second", "seconds":
		return time.Second, nil
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute, nil
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour, nil
	case "d", "day", "days":
		return 24 * time.Hour, nil
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour, nil
	}
	return 0, fmt.Errorf("unknown unit %q", unit)
}

// onlyTerm splits a text that is one number and its unit.
func onlyTerm(text string) (number, unit string, err error) {
	number, unit, rest, err := firstTerm(strings.TrimSpace(text))
	if err == nil && rest != "" {
		err = fmt.Errorf("unexpected %q after %s%s", rest, number, unit)
	}
	return number, unit, err
}

// firstTerm splits the first number and its unit off a text.
func firstTerm(text string) (number, unit, rest string, err error) {
	m := term.FindStringSubmatch(text)
	switch {
	case text == "":
		return "", "", "", errors.New("the value is empty")
	case text[0] == '-':
		return "", "", "", errors.New("the value is negative")
	case strings.Contains(text, ","):
		return "", "", "", errors.New("a comma is ambiguous: use a decimal point and no thousands separator")
	case m == nil:
		return "", "", "", errors.New("the value does not start with a number")
	}
	return m[1], m[2], text[len(m[0]):], nil
}

// scale multiplies a decimal number by a factor, without the rounding errors of floats.
func scale(number string, factor int64) (int64, error) {
	r, ok := new(big.Rat).SetString(number)
	if !ok {
		return 0, fmt.Errorf("%q is not a number", number)
	}
	n := new(big.Int).Mul(r.Num(), big.NewInt(factor))
	n.Quo(n, r.Denom())
	if !n.IsInt64() {
		return 0, errTooLarge
	}
	return n.Int64(), nil
}
