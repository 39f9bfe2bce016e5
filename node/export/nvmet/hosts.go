package nvmet

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"strake/client"
	"strake/internal/textfile"
)

// maxNQN is the longest NVMe qualified name, in bytes.
const maxNQN = 223

var (
	nqnSyntax    = regexp.MustCompile(`^nqn\.[0-9]{4}-[0-9]{2}\.[!-.0-~]+$`) // printable, without a slash
	secretSyntax = regexp.MustCompile(`^DHHC-1:0[0-3]:([A-Za-z0-9+/=]+):$`)
)

// Host is an initiator that may connect.
type Host struct {
	NQN string
	// Secret is the DH-HMAC-CHAP secret that the host must prove; "" for none.
	Secret string
	// ControllerSecret is the one that the gateway proves to the host; "" for none.
	ControllerSecret string
}

// ParseHosts reads a hosts file. Each line holds a host's NQN, then optionally its secret
// and the controller's secret. A # starts a comment. Errors never quote the file.
func ParseHosts(file []byte) ([]Host, error) {
	var hosts []Host
	for i, line := range strings.Split(string(textfile.Decode(file)), "\n") {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		if len(fields) > 3 {
			return nil, client.NewError(client.ErrInvalidArgument, "", "line %d: too many fields", i+1).
				WithHint("write one host a line: HOSTNQN [SECRET [CONTROLLER-SECRET]]")
		}
		fields = append(fields, "", "")
		h := Host{NQN: fields[0], Secret: fields[1], ControllerSecret: fields[2]}
		if err := h.check(); err != nil {
			return nil, client.WrapError(err, "line %d", i+1)
		}
		hosts = append(hosts, h)
	}
	if len(hosts) == 0 { // an empty list would admit every host
		return nil, client.NewError(client.ErrInvalidArgument, "", "the file lists no host").
			WithHint("write one host a line: HOSTNQN [SECRET [CONTROLLER-SECRET]]")
	}
	return hosts, nil
}

func (h Host) check() error {
	invalid := func(what string) *client.Error { return client.NewError(client.ErrInvalidArgument, "", "%s", what) }
	const generate = "generate one with `nvme gen-dhchap-key`, and copy all of it, from DHHC-1: to the last colon"
	switch {
	case len(h.NQN) > maxNQN || !nqnSyntax.MatchString(h.NQN):
		return invalid("the host name is not an NQN (nqn.YYYY-MM.domain:name)").WithHint("`nvme show-hostnqn` on the host prints its NQN")
	case h.Secret == "" && h.ControllerSecret != "":
		return invalid("a controller secret needs a host secret").WithHint(generate)
	case h.Secret != "" && !validSecret(h.Secret):
		return invalid("the host's secret is not a valid DH-HMAC-CHAP secret").WithHint(generate)
	case h.ControllerSecret != "" && !validSecret(h.ControllerSecret):
		return invalid("the controller's secret is not a valid DH-HMAC-CHAP secret").WithHint(generate)
	}
	return nil
}

// validSecret checks a secret's length and checksum. The kernel would do that only when
// the host connects.
func validSecret(secret string) bool {
	m := secretSyntax.FindStringSubmatch(secret)
	if m == nil {
		return false
	}
	raw, err := base64.StdEncoding.DecodeString(m[1])
	n := len(raw) - crc32.Size
	return err == nil && (n == 32 || n == 48 || n == 64) && crc32.ChecksumIEEE(raw[:n]) == binary.LittleEndian.Uint32(raw[n:])
}

func checkHosts(hosts []Host) error {
	for i, h := range hosts {
		if err := h.check(); err != nil {
			return client.WrapError(err, "allow host %q", h.NQN)
		}
		if slices.ContainsFunc(hosts[:i], func(other Host) bool { return other.NQN == h.NQN }) {
			return client.NewError(client.ErrInvalidArgument, "allow host "+h.NQN, "it is listed twice").WithHint("list each host once")
		}
	}
	return nil
}

// Authenticated reports whether a list admits only hosts that prove a secret.
func Authenticated(hosts []Host) bool {
	return len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h Host) bool { return h.Secret == "" })
}
