package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"strake/internal/errnos"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

const (
	day = 24 * time.Hour
	// certificateNotice matches the alert StrakeCertificateExpires.
	certificateNotice = 21 * day
	// backdate is how long before its issue a certificate of strake's CA is valid.
	backdate = 2 * time.Hour
	// caNotice leaves time for a rotation.
	caNotice = 90 * day
)

// checkCertificates checks all credentials, and that each server which needs credentials has them.
func (e *Exam) checkCertificates(ctx context.Context, f *findings) {
	var present []string // roles whose credentials exist or may exist
	for _, root := range e.Credentials {
		if identity.Present(root) {
			e.checkCredentials(f, root)
			present = identity.RoleNames()
			continue
		}
		for _, role := range identity.RoleNames() {
			dir := filepath.Join(root, role)
			if _, err := os.Stat(filepath.Join(dir, identity.CertFile)); !errors.Is(err, fs.ErrNotExist) {
				e.checkCredentials(f, dir)
				e.checkServiceAccess(f, Role(role), dir)
				present = append(present, role)
			}
		}
	}
	for _, s := range e.with(Meta, Chunk) {
		exposed := slices.ContainsFunc(s.addresses(), func(text string) bool {
			at, err := resolveAddress(ctx, text)
			return err == nil && !at.Addr().IsLoopback()
		})
		switch {
		case exposed && s.Insecure:
			f.add(Warning, "%v gives every right to anyone who can reach it", s).fix("see \"Move a running cell to TLS\" in docs/guides/certificates.md, and remove %s", network.InsecureFlag)
		case exposed && s.PID == 0 && !slices.Contains(present, string(s.Role)):
			f.add(Problem, "%v has no credentials, and needs them to listen beyond loopback", s).fix("get them with `strake server join`, or on the first server with `strake ca init`")
		}
	}
	if len(f.list) == 0 {
		f.add(OK, "there are no credentials, so only a cell without TLS can be used, or one whose agent maps this user to a tenant")
	}
}

func (e *Exam) checkCredentials(f *findings, dir string) {
	own, err := identity.Load(dir)
	if errnos.DeniedByOS(err) {
		f.add(Unchecked, "the credentials in %s are hidden from this user", dir).fix(asRoot)
		return
	} else if err != nil {
		f.add(Problem, "%v", err).fix("%s", cmp.Or(errs.HintOf(err), "replace them with `strake server join` or `strake login`"))
		return
	}
	if err := own.Ignored(); err != nil {
		f.add(Problem, "%v", err).fix("%s", errs.HintOf(err))
	}
	now, leaf := e.Now(), own.Leaf()
	var chain []*x509.Certificate
	for _, der := range own.Certificate().Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	_, refused := own.VerifyAt(chain, x509.ExtKeyUsageClientAuth, now)
	who, until := own.Identity().String()+" in "+dir, leaf.NotAfter.UTC().Format(time.DateOnly)
	switch left := leaf.NotAfter.Sub(now); {
	case now.Before(leaf.NotBefore):
		f.add(Problem, "the certificate of %s is not valid until %s", who, leaf.NotBefore.UTC().Format(time.RFC3339)).fix("set this machine's clock")
	case left <= 0:
		f.add(Problem, "the certificate of %s expired on %s", who, until).fix("get a new one with a token, or see \"Revive an expired cell\" in docs/guides/certificates.md")
	case refused != nil:
		f.add(Problem, "peers will refuse the certificate in %s: %v", dir, refused).fix("get a new one with `strake server join` or `strake login`")
	case left < min(certificateNotice, (leaf.NotAfter.Sub(leaf.NotBefore)-backdate)/3): // renewal is long overdue
		f.add(Warning, "the certificate of %s expires on %s", who, until).fix("strake ca renew %s; a daemon's log says why it did not renew it", dir)
	default:
		f.add(OK, "the certificate of %s is valid until %s", who, until)
	}
	last := slices.MaxFunc(own.CAs(), func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	if last.NotAfter.Sub(now) < caNotice {
		f.add(Warning, "the CA in %s is valid only until %s", dir, last.NotAfter.UTC().Format(time.DateOnly)).fix("strake ca rotate")
	}
}

// checkServiceAccess checks that the units' user can read the system's credentials for a daemon.
func (e *Exam) checkServiceAccess(f *findings, role Role, dir string) {
	root, running := filepath.Dir(dir), slices.ContainsFunc(e.with(role), func(s Service) bool { return s.PID != 0 })
	if e.ServiceUser == 0 || role.Unit() == "" || running || root != e.Root+identity.SystemDir {
		return
	}
	for _, path := range []string{filepath.Dir(root), root, dir, filepath.Join(dir, identity.KeyFile), filepath.Join(dir, identity.CertFile), filepath.Join(dir, identity.CAFile)} {
		if info, err := os.Stat(path); err == nil && !mayRead(e.ServiceUser, info) {
			f.add(Problem, "%s runs as the user %s, who may not read %s", role.Unit(), identity.ServiceUser, path).
				fix("chmod 755 %s %s && chown -R %s %s", filepath.Dir(root), root, identity.ServiceUser, dir)
			return
		}
	}
}

// mayRead reports whether a user may read a file or enter a directory. It assumes that the user
// is in the file's group, unless that is root's.
func mayRead(user int, info fs.FileInfo) bool {
	need, owner := fs.FileMode(0o4), info.Sys().(*syscall.Stat_t)
	if info.IsDir() {
		need = 0o1
	}
	return int(owner.Uid) == user || info.Mode()&need != 0 || owner.Gid != 0 && info.Mode()&(need<<3) != 0
}
