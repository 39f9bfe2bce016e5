package cli

import (
	"testing"
	"testing/synctest"
)

func TestMomentsCountMonthsAndYearsOnTheCalendar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it is 2000-01-01
		for _, c := range []struct {
			text         string
			ahead, doubt bool
			want         string
		}{
			{"3mo", true, false, "2000-04-01 00:00"},
			{"1y", true, false, "2001-01-01 00:00"},
			{"2 years ago", false, false, "1998-01-01 00:00"},
			{"6m", true, true, "2000-01-01 00:06"},
			{"6min", true, false, "2000-01-01 00:06"},
		} {
			m := Moment{Ahead: c.ahead}
			if err := m.Set(c.text); err != nil || m.UTC().Format("2006-01-02 15:04") != c.want || (m.Doubt() != "") != c.doubt {
				t.Errorf("%s: got %v, %q and %v, want %s", c.text, m.UTC(), m.Doubt(), err, c.want)
			}
		}
		if err := new(Moment).Set("0y"); err == nil {
			t.Error("0y was accepted")
		}
	})
}
