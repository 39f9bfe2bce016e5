package archive

import (
	"context"
	"errors"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
)

// calendarOf returns how many hours, days, weeks and months a policy keeps.
func calendarOf(p client.Policy) [4]int {
	return [...]int{p.KeepHourly, p.KeepDaily, p.KeepWeekly, p.KeepMonthly}
}

func hasCalendar(p client.Policy) bool { return calendarOf(p) != [4]int{} }

// periodsOf returns the start of a time's hour, day, week and month. A week starts on Monday.
func periodsOf(t time.Time) [4]time.Time {
	const day = 24 * time.Hour
	t = t.UTC()
	return [...]time.Time{t.Truncate(time.Hour), t.Truncate(day), t.Truncate(7 * day), time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC)}
}

func keepsAll(p client.Policy) bool { return max(p.Keep, p.KeepArchives) == 0 && !hasCalendar(p) }

// keepsAsMuch reports whether p keeps every archive that old keeps.
func keepsAsMuch(p, old client.Policy) bool {
	for i, n := range calendarOf(p) {
		if n < calendarOf(old)[i] {
			return keepsAll(p)
		}
	}
	return keepsAll(p) || !keepsAll(old) && max(p.Keep, p.KeepArchives) >= max(old.Keep, old.KeepArchives)
}

// expiredOf returns the archives that a policy does not keep. Both lists are oldest first. Only periods
// with an archive count, so a time without backups removes none.
func expiredOf(list []Info, p client.Policy) (expired []Info) {
	if keepsAll(p) {
		return nil
	}
	newest, left := max(p.Keep, p.KeepArchives), calendarOf(p)
	var last [4]time.Time
	for _, a := range slices.Backward(list) {
		keep := newest > 0
		newest--
		for i, start := range periodsOf(a.TakenAt) {
			if left[i] > 0 && !start.Equal(last[i]) && !a.Damaged { // an intact one stands for its period
				keep, last[i], left[i] = true, start, left[i]-1
			}
		}
		if !keep {
			expired = append(expired, a)
		}
	}
	slices.Reverse(expired)
	return expired
}

// removeExpired leaves the archives that an evicted tag needs.
func (s *Store) removeExpired(ctx context.Context, cell *client.Cell, list []Info) (err error) {
	for _, old := range list {
		switch _, failure := s.Remove(ctx, old.Name, InCell(cell)); {
		case repo.IsUnreadable(failure) || errors.Is(failure, crypt.ErrNoKey): // another archive blocks the sweep, and may be the next to go
			err = failure
		case failure == nil:
			err = nil
		case !errors.Is(failure, errs.Busy) && !errors.Is(failure, errNoArchive):
			return failure
		}
	}
	return err
}
