package console

import (
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"strake/internal/network"
)

const contentPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// guard admits the requests that have the password or, if there is none, name a loopback host. A console with
// credentials and without a password also admits only its own user and root.
func guard(next http.Handler, cfg Config) http.Handler {
	password, logins := cfg.Password, newLogins(cfg.Password, cfg.Logger)
	ownUserOnly := password == "" && cfg.Cell.Credentials != nil && cfg.Cell.Credentials.Files != nil
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentPolicy)
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		ok, wait := true, time.Duration(0)
		if password != "" {
			ok, wait = logins.check(r)
		}
		switch {
		case password == "" && !loopbackHost((&url.URL{Host: r.Host}).Hostname()):
			http.Error(w, "Without a password, the console answers only to localhost and loopback addresses.", http.StatusForbidden)
		case ownUserOnly && !fromOwnUser(r):
			http.Error(w, "Without a password, the console answers only to the user who started it. To admit others, start it with --password-file.", http.StatusForbidden)
		case wait > 0:
			h.Set("Retry-After", strconv.Itoa(int(wait.Seconds())+1))
			http.Error(w, "Too many wrong passwords came from this address. Try again in a minute.", http.StatusTooManyRequests)
		case !ok:
			h.Set("WWW-Authenticate", `Basic realm="strake console", charset="UTF-8"`)
			http.Error(w, "Log in with any user name and the console's password.", http.StatusUnauthorized)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func fromOwnUser(r *http.Request) bool {
	uid, ok := network.LoopbackUser(r)
	return ok && (uid == 0 || uid == os.Geteuid())
}

// loopbackHost reports whether a host is localhost or a loopback address, without relying on DNS.
func loopbackHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(strings.TrimSuffix(host, "."), "localhost")
}
