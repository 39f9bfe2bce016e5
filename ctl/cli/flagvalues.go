package cli

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/internal/configfile"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

var (
	integerType = regexp.MustCompile(`^u?int(8|16|32|64)?$`)
	zeroPadded  = regexp.MustCompile(`^([+-]?)0[0_]*([0-9][0-9_]*)$`)
)

// trimZeros removes an integer's leading zeros, which would make pflag read it as octal.
func trimZeros(text string) string { return zeroPadded.ReplaceAllString(text, "$1$2") }

// lenient is a flag's value that accepts more spellings than its own parser does.
type lenient struct {
	pflag.Value
	canonical func(string) (string, error) // rewrites a text for the value's own parser
}

// Set implements pflag.Value.
func (l lenient) Set(text string) error {
	text, err := l.canonical(strings.TrimSpace(text))
	if err != nil {
		return err
	}
	return l.Value.Set(text)
}

// acceptSpellings makes a flag accept values as people type them. It is applied to every
// flag of the command tree, so commands declare their flags with pflag's plain types.
func acceptSpellings(f *pflag.Flag) {
	var canonical func(string) (string, error)
	switch kind := f.Value.Type(); {
	case kind == "duration":
		canonical = canonicalDuration
		if f.DefValue == "0s" {
			f.DefValue = "0" // help omits a zero default only in this form
		}
	case kind == "size" && isRate(f.Name):
		f.Value = &rateValue{lenient: lenient{f.Value, canonicalRate}}
		return
	case kind == "bool":
		canonical = canonicalSwitch("true", "false")
	case kind == "on|off":
		canonical = canonicalSwitch("on", "off")
	case kind == "float64" && f.Name == "seconds":
		canonical = canonicalSeconds
	case kind == "int64" && strings.HasSuffix(f.Name, "iops"):
		canonical = canonicalOps
	case integerType.MatchString(kind):
		canonical = checkedInteger(kind[0] == 'u')
	case f.Name == "emulate-device":
		canonical = checkedShape
	default:
		return
	}
	f.Value = lenient{f.Value, canonical}
}

// isRate reports whether a size flag with this name is in bytes per second.
func isRate(name string) bool {
	last := name[strings.LastIndex(name, "-")+1:]
	return last == "rate" || last == "bandwidth" || last == "limit" || last == "reserve"
}

func canonicalDuration(text string) (string, error) {
	d, err := layout.ParseDuration(text)
	return d.String(), badValue(err, "use a number and a unit (us, ms, s, m, h, d or w), such as 30s, 2d or 1h30m")
}

func canonicalRate(text string) (string, error) {
	n, err := layout.ParseRate(text)
	return strconv.FormatInt(n, 10), badValue(err, "use bytes per second: 100M or 100MiB/s (binary), 100MB/s (decimal)")
}

func canonicalOps(text string) (string, error) {
	text = trimZeros(text)
	if _, err := strconv.ParseInt(text, 0, 64); err == nil {
		return text, nil // the command checks its range
	}
	n, err := layout.ParseOpsRate(text)
	return strconv.FormatInt(n, 10), badValue(err, "use operations per second, such as 20000 or 20k")
}

func canonicalSeconds(text string) (string, error) {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return text, nil
	}
	d, err := layout.ParseDuration(text)
	return strconv.FormatFloat(d.Seconds(), 'f', -1, 64), badValue(err, "use a number of seconds, or a duration such as 30s or 2m")
}

func canonicalSwitch(on, off string) func(string) (string, error) {
	return func(text string) (string, error) {
		isOn, ok := configfile.Switch(text)
		switch {
		case !ok:
			return "", errs.New(errs.InvalidArgument, "", "expected %s or %s", on, off)
		case isOn:
			return on, nil
		}
		return off, nil
	}
}

// checkedInteger reads leading zeros as decimal, and replaces strconv's error messages, which name Go functions.
func checkedInteger(unsigned bool) func(string) (string, error) {
	return func(text string) (string, error) {
		text = trimZeros(text)
		_, err := strconv.ParseInt(text, 0, 64)
		want := "a whole number"
		if unsigned {
			_, err = strconv.ParseUint(text, 0, 64)
			want = "a whole number, 0 or more"
		}
		switch {
		case errors.Is(err, strconv.ErrRange):
			return "", errs.New(errs.InvalidArgument, "", "the value is too large")
		case err != nil:
			return "", errs.New(errs.InvalidArgument, "", "expected %s", want)
		}
		return text, nil
	}
}

func checkedShape(text string) (string, error) {
	_, err := vfs.ParseShape(text)
	return text, err
}

// JobFlag adds --job, which sets Config.Job.
func JobFlag(c *cobra.Command) {
	c.Flags().String("job", "", "job whose reservation the I/O counts against (default: STRAKE_JOB)")
}
