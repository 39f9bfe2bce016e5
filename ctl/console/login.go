package console

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"
)

const (
	// An address may send up to maxFailures wrong passwords in each failureWindow.
	maxFailures   = 10
	failureWindow = time.Minute
	// A browser sends its password with every request, so a login is logged once in loginWindow.
	loginWindow = time.Hour
	// Beyond maxAddresses, all new addresses share one rate limit.
	maxAddresses = 4096
)

// logins checks passwords. It is safe for concurrent use.
type logins struct {
	password [sha256.Size]byte
	log      *slog.Logger

	mu       sync.Mutex
	visitors map[netip.Prefix]*attempts // guarded by mu
}

type attempts struct {
	failures int
	since    time.Time // time of the first failure
	user     string    // the user that logged in last
	loggedIn time.Time
}

func newLogins(password string, log *slog.Logger) *logins {
	return &logins{password: sha256.Sum256([]byte(password)), log: log, visitors: map[netip.Prefix]*attempts{}}
}

// check reports whether a request has the right password. If the request's address is rate limited, check
// returns the wait without comparing the password.
func (l *logins) check(r *http.Request) (ok bool, wait time.Duration) {
	user, given, tried := r.BasicAuth()
	if !tried { // a browser's first request has no password
		return false, 0
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // addresses that do not parse share one rate limit
	now, got := time.Now(), sha256.Sum256([]byte(given))
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.attemptsOf(from.Addr().Unmap(), now)
	if now.Sub(a.since) >= failureWindow {
		a.failures, a.since = 0, now
	}
	if a.failures >= maxFailures {
		return false, a.since.Add(failureWindow).Sub(now)
	}
	if subtle.ConstantTimeCompare(got[:], l.password[:]) != 1 {
		a.failures++ // the user name is not logged, because it may be a misplaced password
		l.log.Warn("console login failed", "peer", from.Addr(), "attempts_left", maxFailures-a.failures)
		return false, 0
	}
	user = fmt.Sprintf("%.64s", user)
	if user != a.user || now.Sub(a.loggedIn) >= loginWindow {
		a.user, a.loggedIn = user, now
		l.log.Info("console login", "peer", from.Addr(), "user", user)
	}
	return true, 0
}

// attemptsOf counts an IPv6 network as one address. The caller holds mu.
func (l *logins) attemptsOf(addr netip.Addr, now time.Time) *attempts {
	key, _ := addr.Prefix(min(addr.BitLen(), 64))
	if l.visitors[key] == nil && len(l.visitors) >= maxAddresses {
		maps.DeleteFunc(l.visitors, func(_ netip.Prefix, a *attempts) bool { return now.Sub(a.since) >= failureWindow })
		if len(l.visitors) >= maxAddresses {
			key = netip.Prefix{}
		}
	}
	if l.visitors[key] == nil {
		l.visitors[key] = &attempts{}
	}
	return l.visitors[key]
}
