package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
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

	minutes string // the text, if it is a number with the unit m
}

var (
	calendarSpan = regexp.MustCompile(`(?i)^([0-9]{1,4}) ?(mo|months?|y|yrs?|years?)$`)
	fewMinutes   = regexp.MustCompile(`^[0-9]{1,2}m$`)
)

// Doubt returns a warning for a duration in minutes that was probably meant in months. It returns "" for
// any other value.
func (m *Moment) Doubt() string {
	if m.minutes == "" {
		return ""
	}
	return fmt.Sprintf("%s means minutes; write %[1]so for months, or %[1]sin for minutes", m.minutes)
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
	m.minutes = fewMinutes.FindString(text)
	if span := calendarSpan.FindStringSubmatch(strings.TrimSuffix(text, " ago")); span != nil && strings.Trim(span[1], "0") != "" {
		months, _ := strconv.Atoi(span[1]) // cannot fail, because the pattern matched only digits
		if strings.ToLower(span[2])[0] == 'y' {
			months *= 12
		}
		if !m.Ahead {
			months = -months
		}
		m.Time = time.Now().AddDate(0, months, 0)
		return nil
	}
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
	return errors.New(`use a date such as 2027-01-31, a time such as "2027-01-31 14:00", or a duration such as 2h, 30d, 3mo or 1y`)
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

// In returns the filter for a cell. A volume without a tenant belongs to the given tenant, or else to the
// caller's tenant.
func (f *LogFilter) In(cell *client.Cell, tenant string) (logfilter.Filter, error) {
	out := logfilter.Filter{Since: f.since.Time, Until: f.until.Time, User: strings.ToLower(strings.TrimSpace(f.user))}
	if !out.Until.IsZero() && out.Until.Before(out.Since) {
		return out, Usagef("--until is before --since")
	}
	if f.volume != "" {
		n, err := layout.ParseVolumeNameIn(cmp.Or(tenant, cell.Tenant()), f.volume)
		if err != nil {
			return out, Usage(errs.Wrap(err, "--volume"))
		}
		out.Volume = n.Tenant + "/" + n.Volume
	}
	return out, nil
}

// HintAtTenant prints which tenant was searched for the volume, if an administrator did not name a tenant.
// Call it if nothing was found.
func (f *LogFilter) HintAtTenant(ctx context.Context, a *App, cell *client.Cell, filter logfilter.Filter) {
	name, inDefault := strings.CutPrefix(filter.Volume, layout.DefaultTenant+"/")
	if !inDefault || strings.Contains(f.volume, "/") || cell.Tenant() != "" {
		return
	}
	volumes, _ := cell.Volumes(ctx, "", false) // the list only improves the hint, so an error is ignored
	var others []string
	for _, v := range volumes {
		if strings.HasSuffix(v.Name, "/"+name) {
			others = append(others, v.Name)
		}
	}
	a.Infof("--volume %s means %s; for another tenant's, write %s", f.volume, filter.Volume, cmp.Or(strings.Join(others, " or "), "TENANT/"+name))
}

// TimeText formats a time for a table. For the zero time it returns the argument none.
func TimeText(t time.Time, none string) string {
	if t.IsZero() {
		return none
	}
	return t.Local().Format(time.DateTime)
}
