package identity

import (
	"fmt"
	"strings"
	"time"

	"strake/internal/errs"
)

// Limits follow the tenants in the URI. No tenant has such a name, so releases that would not enforce a limit
// refuse the certificate.
const (
	readOnlyMark = "_read-only"
	untilMark    = "_until-"
	untilLayout  = "20060102T150405Z"
)

// Limits restrict what a certificate's role allows. The zero value restricts nothing.
type Limits struct {
	ReadOnly bool
	Until    time.Time // in whole seconds: when access ends, regardless of renewals
}

// Within returns the stricter combination of l and other.
func (l Limits) Within(other Limits) Limits {
	l.ReadOnly = l.ReadOnly || other.ReadOnly
	if l.Until.IsZero() || !other.Until.IsZero() && other.Until.Before(l.Until) {
		l.Until = other.Until
	}
	return l
}

// Ended reports whether the access has ended at the given time.
func (l Limits) Ended(now time.Time) bool { return !l.Until.IsZero() && !now.Before(l.Until) }

// UntilUnix returns Until as a Unix time, or 0.
func (l Limits) UntilUnix() int64 { return max(l.Until.Unix(), 0) }

// LimitsOf is the inverse of UntilUnix.
func LimitsOf(readOnly bool, untilUnix int64) Limits {
	if untilUnix == 0 {
		return Limits{ReadOnly: readOnly}
	}
	return Limits{readOnly, time.Unix(untilUnix, 0).UTC()}
}

func (l Limits) marks() (list []string) {
	if l.ReadOnly {
		list = append(list, readOnlyMark)
	}
	if !l.Until.IsZero() {
		list = append(list, untilMark+l.Until.UTC().Format(untilLayout))
	}
	return list
}

// cutLimits removes the limits from the last parts of a URI. A malformed limit stays in rest, where it is
// later refused as an invalid tenant.
func cutLimits(parts []string) (rest []string, l Limits) {
	for rest = parts; len(rest) > 0; rest = rest[:len(rest)-1] {
		last := rest[len(rest)-1]
		stamp, marked := strings.CutPrefix(last, untilMark)
		switch until, err := time.Parse(untilLayout, strings.ToUpper(stamp)); {
		case last == readOnlyMark:
			l.ReadOnly = true
		case marked && err == nil && until.Unix() > 0:
			l = l.Within(Limits{Until: until})
		default:
			return rest, l
		}
	}
	return rest, l
}

func (id Identity) checkLimits() error {
	if id.Role&Servers != 0 && id.Limits != (Limits{}) {
		return fmt.Errorf("a certificate of the role %s can neither be read-only nor end on a date", id.Role)
	}
	if !id.Until.IsZero() && (id.UntilUnix() == 0 || id.Until.Year() > 9999) {
		return fmt.Errorf("access cannot end in the year %d", id.Until.Year())
	}
	return nil
}

// ErrEnded is the error for access that has reached its end.
func ErrEnded(id Identity) *errs.Error {
	return refuse(id, "gave access until %s", id.Until.Format(time.RFC3339)).WithHint("it cannot be renewed: ask an administrator for a new token")
}

// ErrReadOnly is the error for a change by a read-only caller.
func ErrReadOnly(id Identity) error {
	return errs.New(errs.PermissionDenied, "", "%s has read-only access", id).WithHint("use other credentials, or ask an administrator for a token")
}
