package doctor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

const (
	// maxLog is how much of a log file's end is taken, and maxJournalLines the same for the journal.
	maxLog          = 8 << 20
	maxJournalLines = 50000
	maxMetrics      = 64 << 20
)

// ReadLog returns the last whole lines of a log file. It refuses a file that is not text, because
// secrets in it could not be found. Errors: NotFound, InvalidArgument.
func ReadLog(path string) ([]byte, error) {
	text, err := readEnd(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.NotFound, "read the log "+path, "it does not exist").WithHint("check the path in --log")
	} else if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "read the log %s", path)
	}
	// A crash leaves zeros in a log. Without them, the ASCII in UTF-16 is ASCII too.
	text = bytes.ReplaceAll(text, []byte{0}, nil)
	for _, mark := range []string{"\xff\xfe", "\xfe\xff", "\xef\xbb\xbf"} {
		text = bytes.TrimPrefix(text, []byte(mark))
	}
	odd := 0
	for _, r := range string(text) {
		if r == utf8.RuneError || unicode.IsControl(r) && !unicode.IsSpace(r) && r != '\x1b' {
			odd++
		}
	}
	if odd*10 > len(text) {
		return nil, errs.New(errs.InvalidArgument, "read the log "+path, "it is not text").WithHint("if it is compressed, decompress it first")
	}
	return text, nil
}

func readEnd(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() {
		return nil, errs.New(errs.InvalidArgument, "", "it is not a regular file").WithHint("save the log in a file, and name that")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	start := max(0, info.Size()-maxLog)
	text, err := io.ReadAll(io.NewSectionReader(f, start, maxLog))
	if start > 0 { // half of a secret could not be recognized
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	return text, err
}

// ReadJournal returns an item with the recent entries of the systemd journal that match.
func ReadJournal(name string, since time.Duration, match ...string) BundleItem {
	return BundleItem{name, func(ctx context.Context) ([]byte, error) {
		args := []string{"--no-pager", "--quiet", "--utc", "--output=short-iso-precise", fmt.Sprintf("--since=@%d", max(0, time.Now().Add(-since).Unix())),
			"--reverse", fmt.Sprintf("--lines=%d", maxJournalLines)}
		var bad strings.Builder
		cmd := exec.CommandContext(ctx, "journalctl", append(args, match...)...)
		cmd.Stderr = &bad
		out, err := cmd.Output()
		switch {
		case errors.Is(err, exec.ErrNotFound):
			return nil, errors.New("there is no journalctl; add logs with --log")
		case err != nil:
			return nil, fmt.Errorf("journalctl: %s", cmp.Or(strings.TrimSpace(bad.String()), err.Error()))
		case len(out) == 0:
			return nil, errors.New("the journal has no such entries that this user may read")
		}
		return oldestFirst(out), nil
	}}
}

// oldestFirst reverses the entries of a journal. With --since, only --reverse makes every
// version of journalctl keep the newest lines. Further lines of an entry are indented.
func oldestFirst(journal []byte) []byte {
	var entries [][]byte
	for line := range bytes.Lines(journal) {
		if last := len(entries) - 1; last >= 0 && line[0] == ' ' {
			entries[last] = append(entries[last], line...)
		} else {
			entries = append(entries, bytes.Clone(line))
		}
	}
	slices.Reverse(entries)
	return bytes.Join(entries, nil)
}

// ReadMetrics returns an item with the metrics of a daemon on this machine. address is where it
// listens, and insecure says that it serves peers without TLS.
func ReadMetrics(name, address string, policy network.Policy, insecure bool) BundleItem {
	return BundleItem{name, func(ctx context.Context) ([]byte, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		ip, _ := netip.ParseAddr(host) // a name gives the zero address
		plain := insecure || policy.Credentials == nil || host == "localhost" || ip.IsLoopback()
		if host == "" || ip.IsUnspecified() {
			host = "127.0.0.1"
		}
		scheme, transport := "http", &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return policy.Dial(ctx, address) }}
		if !plain {
			scheme, transport.TLSClientConfig = "https", clientTLS(policy.Credentials)
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+net.JoinHostPort(host, port)+"/metrics", nil)
		if err != nil {
			return nil, err
		}
		reply, err := transport.RoundTrip(request)
		if err != nil {
			return nil, err
		}
		defer reply.Body.Close()
		body, err := io.ReadAll(io.LimitReader(reply.Body, maxMetrics))
		if reply.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("%s: %.200s", reply.Status, bytes.TrimSpace(body))
		}
		return body, err
	}}
}

// clientTLS accepts any server of the cell, whatever addresses its certificate names.
func clientTLS(own *identity.Credentials) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*own.Certificate()},
		InsecureSkipVerify: true, // VerifyConnection replaces the check by host name
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := own.Verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth)
			return err
		}}
}
