package cli

import (
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// tinyRate is the rate below which a number without a unit was probably not meant as bytes per second.
const tinyRate = 1 << 20

// rateValue is a flag's value in bytes per second.
type rateValue struct {
	lenient
	typed string
}

// Set implements pflag.Value.
func (r *rateValue) Set(text string) error {
	r.typed = strings.TrimSpace(text)
	return r.lenient.Set(text)
}

// WarnOfTinyRates warns of each rate among the flags that seems to lack its unit.
func (a *App) WarnOfTinyRates(flags *pflag.FlagSet) {
	flags.Visit(func(f *pflag.Flag) {
		if r, ok := f.Value.(*rateValue); ok {
			if n, err := strconv.ParseFloat(r.typed, 64); err == nil && n > 0 && n < tinyRate {
				a.Warnf("--%[1]s %[2]s means %[2]s bytes a second; for more, add a unit, as in %[2]sMiB", f.Name, r.typed)
			}
		}
	})
}
