package identity

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/textfile"
)

const (
	crlBlock = "X509 CRL"
	// maxIgnored bounds the entries that an error names.
	maxIgnored = 5
)

// crlText also matches a CRL that was cut short.
var crlText = regexp.MustCompile(`-----BEGIN X509 CRL-----([^-]*-----END X509 CRL-----)?`)

// ParseSubject returns the canonical form of what can be revoked: a key ID, ROLE/NAME, or
// client/NAME/TENANT for one tenant's user. Error: InvalidArgument.
func ParseSubject(text string) (string, error) {
	text = strings.ToLower(strings.Trim(strings.TrimSpace(text), `"'`))
	if id, err := Parse(text); err == nil {
		names := id.Subjects()
		return names[len(names)-1], nil
	}
	if key := strings.ReplaceAll(strings.TrimPrefix(text, "sha256:"), ":", ""); layout.IsDigest(key) {
		return key, nil
	}
	parts := strings.Split(text, "/")
	role, err := ParseRole(parts[0])
	invalid := func(name string) bool { return layout.CheckName("", name) != nil }
	if err != nil || len(parts) != 2 && (len(parts) != 3 || role != Client) || slices.ContainsFunc(parts, invalid) {
		return "", errs.New(errs.InvalidArgument, "", "it is neither ROLE/NAME nor a key ID").WithHint("`strake ca show` prints both")
	}
	return text, nil
}

// Subjects returns the names under which the identity can be revoked, the widest first.
func (id Identity) Subjects() []string {
	if id.Role == Client && len(id.Tenants) == 1 {
		return []string{id.String(), id.String() + "/" + id.Tenants[0]}
	}
	return []string{id.String()}
}

// HideSubject returns a digest that revokes a name without showing it. It has the form of a key ID.
func HideSubject(name string) string {
	sum := sha256.Sum256([]byte("revoked name " + name))
	return hex.EncodeToString(sum[:])
}

// revocations holds the revocations from the files of a credentials directory. The files are as trusted as
// the CAs beside them, so neither the signature nor the age of a CRL matters.
type revocations struct {
	subjects map[string]bool
	serials  map[serial]bool
	ignored  []string // the entries that could not be parsed
}

type serial struct{ issuer, number string }

func parseRevocations(f Files) revocations {
	r := revocations{subjects: map[string]bool{}, serials: map[serial]bool{}}
	r.addCRLs(CAFile, f.CA)
	r.addCRLs(RevokedFile, f.Revoked)
	r.addCRLs(crlFiles, f.crls)
	for _, line := range strings.FieldsFunc(string(crlText.ReplaceAll(f.Revoked, nil)), func(c rune) bool { return c == '\n' || c == '\r' }) {
		line, _, _ = strings.Cut(line, "#")
		for _, word := range strings.FieldsFunc(line, func(c rune) bool { return unicode.IsSpace(c) || c == ',' }) {
			if subject, err := ParseSubject(word); err == nil {
				r.subjects[subject] = true
			} else {
				r.ignored = append(r.ignored, fmt.Sprintf("%.16q in %s", word, RevokedFile)) // cut, because it may be a secret
			}
		}
	}
	return r
}

func (r *revocations) addCRLs(file string, text []byte) {
	for _, one := range crlText.FindAll(text, -1) {
		var list *x509.RevocationList
		if block, _ := pem.Decode(one); block != nil {
			list = parseCRL(block.Bytes)
		}
		if list == nil {
			r.ignored = append(r.ignored, "a damaged CRL in "+file)
			continue
		}
		for _, entry := range list.RevokedCertificateEntries {
			r.serials[serial{list.Issuer.String(), entry.SerialNumber.String()}] = true
		}
	}
}

// parseCRL returns nil for anything but a CRL. It also takes version 1, which openssl writes
// by default and x509.ParseRevocationList refuses.
func parseCRL(der []byte) *x509.RevocationList {
	//lint:ignore SA1019 see above
	old, err := x509.ParseDERCRL(der)
	if err != nil {
		return nil
	}
	list := &x509.RevocationList{}
	list.Issuer.FillFromRDNSequence(&old.TBSCertList.Issuer)
	for _, entry := range old.TBSCertList.RevokedCertificates {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: entry.SerialNumber})
	}
	return list
}

// lists reports whether a CRL has the certificate.
func (r revocations) lists(cert *x509.Certificate) bool {
	return len(r.serials) > 0 && r.serials[serial{cert.Issuer.String(), cert.SerialNumber.String()}]
}

// revocationText converts a CRL in DER to PEM, and ASCII that was saved as UTF-16 to UTF-8.
func revocationText(data []byte) []byte {
	switch {
	case parseCRL(data) != nil:
		return pem.EncodeToMemory(&pem.Block{Type: crlBlock, Bytes: data})
	case bytes.HasPrefix(data, []byte("\xff\xfe")), bytes.HasPrefix(data, []byte("\xfe\xff")):
		return bytes.ReplaceAll(data[2:], []byte{0}, nil) // Unlike a decoder, this keeps the lines that a shell has appended in ASCII.
	}
	return textfile.Decode(data)
}

// Ignored returns an error if the files have revocations that cannot be parsed. The others apply.
func (c *Credentials) Ignored() error {
	list := c.current.Load().revoked.ignored
	if len(list) == 0 {
		return nil
	}
	return errs.New(errs.InvalidArgument, "read the revocations in "+c.dir, "%s no effect: %s",
		layout.CountText(len(list), "entry has", "entries have"), strings.Join(list[:min(len(list), maxIgnored)], ", ")).
		WithHint("write ROLE/NAME or a key ID on each line, or a CRL in PEM format; a comment begins with #")
}

// LogIgnored logs Ignored, once for each version of the files.
func (c *Credentials) LogIgnored(log *slog.Logger) {
	c.current.Load().logged.Do(func() {
		if err := c.Ignored(); err != nil {
			log.Warn("some revocations are ignored", "err", err, "hint", errs.HintOf(err))
		}
	})
}

// Revoke adds revocations in canonical form, and ends the connections that they cover. If the
// directory is writable, they are also appended to its file for the next start.
func (c *Credentials) Revoke(subjects []string) {
	if !slices.ContainsFunc(subjects, func(s string) bool { return !c.hasLearned(s) }) {
		return
	}
	c.mu.Lock()
	all := slices.Concat(*c.learned.Load(), subjects)
	slices.Sort(all)
	all = slices.Compact(all)
	c.learned.Store(&all)
	c.mu.Unlock()
	c.recheck()
	if c.Reload() != nil { // the file may have lines that would be lost
		return
	}
	l := c.current.Load()
	if unsaved := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return l.revoked.subjects[s] }); len(unsaved) > 0 {
		text := strings.TrimSpace(string(l.files.Revoked)) + "\n" + strings.Join(unsaved, "\n") + "\n"
		_ = c.Update(Files{Revoked: []byte(strings.TrimPrefix(text, "\n"))}) // on failure, the cell sends them again
	}
}

// Revoked returns the subjects that the files or the cell have revoked, in order.
func (c *Credentials) Revoked() []string {
	all := slices.AppendSeq(slices.Clone(*c.learned.Load()), maps.Keys(c.current.Load().revoked.subjects))
	slices.Sort(all)
	return slices.Compact(all)
}

func (c *Credentials) hasLearned(subject string) bool {
	_, ok := slices.BinarySearch(*c.learned.Load(), subject)
	return ok
}

// IsRevoked reports whether a subject in canonical form is revoked.
func (c *Credentials) IsRevoked(subject string) bool {
	has := func(s string) bool { return c.hasLearned(s) || c.current.Load().revoked.subjects[s] }
	return has(subject) || has(HideSubject(subject))
}

// RevokedBy reports whether an error says that the process's own certificate is revoked, or its access has ended.
// c may be nil.
func (c *Credentials) RevokedBy(err error) bool {
	return c != nil && errs.KindOf(err) == errs.Unauthenticated &&
		(strings.Contains(err.Error(), errRevoked(c.Identity()).Message) || strings.Contains(err.Error(), ErrEnded(c.Identity()).Message))
}

// errRevoked returns the error for a revoked certificate. Its wording is the same in all releases, because
// RevokedBy matches the text.
func errRevoked(id Identity) *errs.Error { return refuse(id, "is revoked") }

func (c *Credentials) checkRevoked(p Peer) error {
	switch {
	case slices.ContainsFunc(p.Subjects(), c.IsRevoked):
		return errRevoked(p.Identity).WithHint("a revoked name cannot be used again: ask an administrator to issue a token or certificate under a new name")
	case c.IsRevoked(KeyID(p.Leaf())):
		return errRevoked(p.Identity).WithHint("only its key is revoked: ask an administrator to issue a token or certificate under the same or a new name")
	case slices.ContainsFunc(Sponsor(p.Leaf()), c.IsRevoked):
		return errRevoked(p.Identity).WithHint("it came from the agent of a node that is revoked: ask an administrator")
	case slices.ContainsFunc(slices.Concat(p.Chains...), c.current.Load().revoked.lists):
		return errRevoked(p.Identity).WithHint("a CRL lists it or its issuer: ask an administrator for a new certificate")
	}
	return nil
}
