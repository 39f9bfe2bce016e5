package identity

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// reloadEvery is how often handshakes look for changed files.
const reloadEvery = time.Second

// Credentials prove a process's identity and verify its peers. They are safe for concurrent
// use.
type Credentials struct {
	// Renew, if set before the first use, is called to obtain a new certificate, instead of asking the cell
	// to renew it.
	Renew func(context.Context) ([]byte, error)

	dir     string // empty means they live in memory
	current atomic.Pointer[loaded]
	learned atomic.Pointer[[]string] // revocations from the metadata service, sorted; stored under mu

	reloading sync.Mutex // held while files are read or written
	checkedAt time.Time  // guarded by reloading

	mu      sync.Mutex
	watches map[*watch]struct{} // guarded by mu
}

// loaded is one version of the files. It is immutable.
type loaded struct {
	files   Files
	id      Identity
	pair    tls.Certificate
	cas     []*x509.Certificate
	roots   *x509.CertPool
	revoked revocations
	logged  sync.Once // see LogIgnored
}

// New returns credentials that live in memory. Error: InvalidArgument.
func New(f Files) (*Credentials, error) {
	c := &Credentials{watches: map[*watch]struct{}{}}
	c.learned.Store(new([]string))
	l, err := parse(f)
	if err != nil {
		return nil, err
	}
	c.current.Store(l)
	return c, nil
}

// Load returns the credentials in a directory, and follows later changes to its files.
// An expired certificate loads; peers refuse it. Errors: those of ReadFiles.
func Load(dir string) (c *Credentials, err error) {
	f, err := ReadFiles(dir)
	if err == nil {
		c, err = New(f)
	}
	if err != nil {
		return nil, errs.Wrap(err, "load the credentials in %s", dir)
	}
	c.dir = dir
	return c, nil
}

func parse(f Files) (l *loaded, err error) {
	l = &loaded{files: f, roots: x509.NewCertPool(), revoked: parseRevocations(f)}
	if bytes.Contains(f.Key, []byte("BEGIN ENCRYPTED")) || bytes.Contains(f.Key, []byte("Proc-Type: 4,ENCRYPTED")) {
		return nil, errs.New(errs.InvalidArgument, KeyFile, "the key is encrypted, and strake takes no passphrase").
			WithHint("replace it with the output of: openssl pkey -in %s", KeyFile)
	}
	if l.pair, err = tls.X509KeyPair(f.Cert, f.Key); err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "%s and %s", CertFile, KeyFile)
	}
	if l.id, err = Of(l.pair.Leaf); err != nil {
		return nil, errs.Wrap(err, CertFile)
	}
	if l.cas, err = ParseCertificates(f.CA); err != nil {
		return nil, errs.Wrap(err, CAFile)
	}
	for _, ca := range l.cas {
		l.roots.AddCert(ca)
	}
	return l, nil
}

// Dir returns the directory that the credentials follow; empty if they live in memory.
func (c *Credentials) Dir() string { return c.dir }

// Identity returns the identity in the process's own certificate.
func (c *Credentials) Identity() Identity { return c.current.Load().id }

// Leaf returns the process's own certificate.
func (c *Credentials) Leaf() *x509.Certificate { return c.current.Load().pair.Leaf }

// Chain returns the process's own certificate and its intermediates, as PEM text.
func (c *Credentials) Chain() []byte {
	chain, _ := ParseCertificates(c.current.Load().files.Cert) // without a key that shares the file
	return EncodeCertificates(chain...)
}

// Trusts reports whether one of the CAs has a key ID.
func (c *Credentials) Trusts(keyID string) bool {
	return slices.ContainsFunc(c.CAs(), func(ca *x509.Certificate) bool { return KeyID(ca) == keyID })
}

// CAs returns the trusted CAs. The caller must not change the slice.
func (c *Credentials) CAs() []*x509.Certificate { return c.current.Load().cas }

// Certificate returns the certificate and key for a handshake. It first reloads files that have changed, unless another
// goroutine is already doing so: a hung disk must not stop handshakes.
func (c *Credentials) Certificate() *tls.Certificate {
	if c.dir != "" && c.reloading.TryLock() {
		if time.Since(c.checkedAt) >= reloadEvery {
			_ = c.reload() // the periodic Reload reports it
		}
		c.reloading.Unlock()
	}
	return &c.current.Load().pair
}

// Reload picks up files that have changed. After an error the old ones stay in use.
func (c *Credentials) Reload() error {
	if c.dir == "" {
		return nil
	}
	c.reloading.Lock()
	defer c.reloading.Unlock()
	return errs.Wrap(c.reload(), "reload the credentials in %s", c.dir)
}

func (c *Credentials) reload() error {
	c.checkedAt = time.Now()
	f, err := ReadFiles(c.dir)
	if err != nil || f.equal(c.current.Load().files) {
		return err
	}
	l, err := parse(f)
	if err == nil {
		c.current.Store(l)
		c.recheck()
	}
	return err
}

// Update replaces the files that are not nil in change, first on disk and then in use. The
// CRLs among the CAs stay.
func (c *Credentials) Update(change Files) error {
	c.reloading.Lock()
	defer c.reloading.Unlock()
	f := c.current.Load().files
	if change.CA != nil {
		for _, crl := range crlText.FindAll(f.CA, -1) {
			change.CA = slices.Concat(change.CA, crl, []byte("\n"))
		}
	}
	for to, from := range map[*[]byte][]byte{&f.CA: change.CA, &f.Cert: change.Cert, &f.Key: change.Key, &f.Revoked: change.Revoked} {
		if from != nil {
			*to = from
		}
	}
	l, err := parse(f)
	if err == nil && c.dir != "" {
		err = change.Write(c.dir)
	}
	if err != nil {
		return errs.Wrap(err, "update the credentials in %s", c.dir)
	}
	c.current.Store(l)
	c.recheck()
	return nil
}

// Writable returns an error if Update cannot write to the directory.
func (c *Credentials) Writable() error {
	if c.dir == "" {
		return nil
	}
	return errs.As(unix.Access(c.dir, unix.W_OK), errs.PermissionDenied, "write to %s", c.dir)
}
