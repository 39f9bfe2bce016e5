package consolecmd

import (
	"bytes"
	"crypto/tls"
	"os"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"strake/ctl/cli"
	"strake/ctl/console"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/textfile"
)

// Logins are not rate-limited, so a password must be too long to guess.
const (
	minPassword = 16
	maxPassword = 1024
)

// secretFiles are the paths from the command line.
type secretFiles struct{ cert, key, password string }

func (f secretFiles) load(a *cli.App, cfg *console.Config) (err error) {
	if (f.cert == "") != (f.key == "") {
		return cli.Usagef("--tls-cert and --tls-key must be given together")
	}
	if f.password != "" {
		if cfg.Password, err = readPassword(a, f.password); err != nil {
			return err
		}
	}
	if f.cert != "" {
		cfg.TLS, err = f.tlsConfig()
	}
	return err
}

func readPassword(a *cli.App, path string) (string, error) {
	op := "read the password in " + path
	raw, err := identity.ReadSecret(path)
	if err != nil {
		return "", errs.Wrap(err, "%s", op)
	}
	text, err := a.ReadText(bytes.NewReader(raw), "", int64(len(raw)))
	text = strings.TrimSpace(text)
	if n := utf8.RuneCountInString(text); n < minPassword || n > maxPassword || strings.Contains(text, "\n") {
		return "", errs.New(errs.InvalidArgument, op, "it must be one line of %d to %d characters", minPassword, maxPassword).
			WithHint("(umask 077; openssl rand -base64 24 > %s)", path)
	}
	return text, err
}

// tlsConfig reads the files again for each connection, so a renewed certificate needs no
// restart. While they cannot be read, the previous certificate stays in use.
func (f secretFiles) tlsConfig() (*tls.Config, error) {
	var current atomic.Pointer[tls.Certificate]
	reload := func() error {
		pair, err := f.readPair()
		if err == nil {
			current.Store(&pair)
		}
		return errs.Wrap(err, "load the console's certificate")
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		_ = reload()
		return current.Load(), nil
	}}, reload()
}

func (f secretFiles) readPair() (tls.Certificate, error) {
	key, err := identity.ReadSecret(f.key)
	if err != nil {
		return tls.Certificate{}, err
	}
	cert, err := os.ReadFile(f.cert)
	if err != nil {
		return tls.Certificate{}, errs.As(err, errs.InvalidArgument, "")
	}
	pair, err := tls.X509KeyPair(textfile.Decode(cert), key)
	return pair, errs.As(err, errs.InvalidArgument, "%s and %s", f.cert, f.key)
}
