package discovery

import (
	"net"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
)

const (
	scheme      = "etcd://"
	defaultPort = "2379"
	maxHosts    = 16
	hostLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
)

// Address identifies an etcd cluster and a cell in it. Its URL form is
// `etcd://HOST[:PORT][,...][/CELL][?ca=FILE&cert=FILE&key=FILE&user=NAME&password-file=FILE]`.
type Address struct {
	Hosts []string // HOST:PORT, at least one
	Cell  string   // empty if the URL names no cell

	CA, Cert, Key string // file names; TLS is used when any is set
	User          string
	PasswordFile  string // holds the user's password; a trailing newline is ignored

	// Policy dials etcd. It is not part of the URL.
	Policy network.Policy
}

// IsURL reports whether a cell address is an etcd URL, which Parse accepts.
func IsURL(s string) bool { return strings.HasPrefix(s, scheme) }

// Parse reads an etcd URL. Error: InvalidArgument.
func Parse(s string) (Address, error) {
	var a Address
	rest, ok := strings.CutPrefix(s, scheme)
	if !ok {
		return a, refuse(s, "it does not begin with %s", scheme)
	}
	rest, query, _ := strings.Cut(rest, "?")
	hosts, cell, _ := strings.Cut(rest, "/")
	a.Cell = strings.TrimSuffix(cell, "/")
	if a.Cell != "" {
		if err := layout.CheckName("cell", a.Cell); err != nil {
			return a, refuse(s, "%v", err)
		}
	}
	for h := range strings.SplitSeq(hosts, ",") {
		h = strings.TrimSpace(h)
		if h == "" {
			continue
		}
		at, ok := hostPort(h)
		if !ok {
			return a, refuse(s, "%q is not HOST or HOST:PORT", h)
		}
		a.Hosts = append(a.Hosts, at)
	}
	if len(a.Hosts) == 0 || len(a.Hosts) > maxHosts {
		return a, refuse(s, "%d hosts, want 1 to %d", len(a.Hosts), maxHosts)
	}
	return a, a.options(s, query)
}

// hostPort parses HOST, HOST:PORT, [IPv6] or [IPv6]:PORT, and returns it with a port.
func hostPort(s string) (string, bool) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = s, defaultPort
		if len(s) > 2 && s[0] == '[' && s[len(s)-1] == ']' {
			host = s[1 : len(s)-1]
		}
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || port[0] == '+' {
		return "", false
	}
	addr, err := netip.ParseAddr(host)
	if err != nil && !isName(host) || addr.Zone() != "" && !isName(addr.Zone()) {
		return "", false
	}
	return net.JoinHostPort(host, port), true
}

// isName reports whether host consists only of letters, digits, dots, dashes and underscores.
func isName(host string) bool {
	return host != "" && !strings.ContainsFunc(host, func(r rune) bool { return !strings.ContainsRune(hostLetters, r) })
}

// options parses the URL's query string.
func (a *Address) options(s, query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return refuse(s, "%v", err)
	}
	fields := map[string]*string{"ca": &a.CA, "cert": &a.Cert, "key": &a.Key, "user": &a.User, "password-file": &a.PasswordFile}
	for name, given := range values {
		field := fields[name]
		if field == nil || len(given) != 1 || given[0] == "" {
			return refuse(s, "invalid option %q: the options are ca, cert, key, user and password-file, each at most once", name)
		}
		*field = given[0]
	}
	if (a.Cert == "") != (a.Key == "") {
		return refuse(s, "cert and key must be given together")
	}
	if (a.User == "") != (a.PasswordFile == "") {
		return refuse(s, "user and password-file must be given together")
	}
	return nil
}

func refuse(s, format string, args ...any) error {
	return errs.New(errs.InvalidArgument, "parse etcd address "+s, format, args...).
		WithHint("use etcd://HOST:PORT[,HOST:PORT...]/CELL; if etcd requires credentials, append ?ca=FILE&cert=FILE&key=FILE or ?user=NAME&password-file=FILE")
}

// String returns the URL in a form that Parse accepts.
func (a Address) String() string {
	values := url.Values{}
	for name, value := range map[string]string{"ca": a.CA, "cert": a.Cert, "key": a.Key, "user": a.User, "password-file": a.PasswordFile} {
		if value != "" {
			values.Set(name, value)
		}
	}
	s := scheme + strings.Join(a.Hosts, ",") + "/" + a.Cell
	if len(values) > 0 {
		s += "?" + values.Encode()
	}
	return s
}

// Of returns the address of another cell in the same fleet.
func (a Address) Of(cell string) Address {
	a.Cell = cell
	return a
}

// named returns an error if the address names no cell.
func (a Address) named() error {
	if a.Cell == "" {
		return refuse(a.String(), "the cell name is missing")
	}
	return nil
}

// password reads the user's password. It returns "" if there is no user.
func (a Address) password() (string, error) {
	if a.PasswordFile == "" {
		return "", nil
	}
	b, err := os.ReadFile(a.PasswordFile)
	if err != nil {
		return "", errs.As(err, errs.InvalidArgument, "read etcd's password")
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}
