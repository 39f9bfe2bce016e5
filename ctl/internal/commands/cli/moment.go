package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/logfilter"
)

// Moment is a flag for a time: a date, a date with a time, or a duration from now.
type Moment struct {
	time.Time
	Ahead bool // a duration counts into the future
	End   bool // a date alone means the end of that day
}

// Type implements pflag.Value.
func (*Moment) Type() string { return "time" }

// String implements pflag.Value.
func (m *Moment) String() string {
	if m.IsZero() {
		return ""
	}
	return m.Format(time.RFC3339)
}

// Set implements pflag.Value. A time without a zone is local.
func (m *Moment) Set(text string) error {
	text = strings.TrimSpace(text)
	if d, err := layout.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil && d > 0 {
		if !m.Ahead {
			d = -d
		}
		m.Time = time.Now().Add(d)
		return nil
	}
	text = strings.Replace(strings.TrimSpace(strings.Replace(strings.ToUpper(text), " UTC", "Z", 1)), " ", "T", 1)
	for _, form := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", time.RFC3339} {
		if at, err := time.ParseInLocation(form, text, time.Local); err == nil {
			m.Time = at
			if m.End && form == time.DateOnly {
				m.Time = at.AddDate(0, 0, 1)
			}
			return nil
		}
	}
	return errors.New(`use a date such as 2027-01-31, a time such as "2027-01-31 14:00", or a duration such as 2h or 30d`)
}

// LogFilter holds the flags that select events and audit entries.
type LogFilter struct {
	since, until Moment
	user, volume string
}

// Add adds the flags to a command.
func (f *LogFilter) Add(c *cobra.Command) {
	f.until.End = true
	c.Flags().Var(&f.since, "since", "show only what happened from this date or time on, or in this past duration")
	c.Flags().Var(&f.until, "until", "show only what happened up to this date or time, or this long ago")
	c.Flags().StringVar(&f.user, "user", "", "show only what NAME or ROLE/NAME did")
	c.Flags().StringVar(&f.volume, "volume", "", "show only what concerns this volume, file system or dataset")
}

// In returns the filter for a cell.
func (f *LogFilter) In(cell *client.Cell) (logfilter.Filter, error) {
	out := logfilter.Filter{Since: f.since.Time, Until: f.until.Time, User: strings.ToLower(strings.TrimSpace(f.user))}
	if !out.Until.IsZero() && out.Until.Before(out.Since) {
		return out, Usagef("--until is before --since")
	}
	if f.volume != "" {
		n, err := layout.ParseVolumeNameIn(cell.Tenant(), f.volume)
		if err != nil {
			return out, Usage(errs.Wrap(err, "--volume"))
		}
		out.Volume = n.Tenant + "/" + n.Volume
	}
	return out, nil
}

// TimeText returns a time for a table, or a word for the zero time.
func TimeText(t time.Time, none string) string {
	if t.IsZero() {
		return none
	}
	return t.Local().Format(time.DateTime)
}
