package identity

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"strake/internal/errs"
	"strake/internal/textfile"
)

// The files of a credentials directory. The first three have the names that Kubernetes and
// cert-manager give them.
const (
	CAFile      = "ca.crt"  // the trusted CAs
	CertFile    = "tls.crt" // the certificate, then any intermediates
	KeyFile     = "tls.key"
	RevokedFile = "revoked" // optional: the last known revocations, one per line
	CellFile    = "cell"    // optional: the cell's addresses, from the token that the credentials came from
	crlFiles    = "*crl*"   // optional: CRLs in PEM or DER
)

// maxFile bounds a file of credentials, in bytes.
const maxFile = 1 << 20

// Files are the contents of a credentials directory.
type Files struct {
	CA, Cert, Key, Revoked []byte

	crls []byte // of all crlFiles, in PEM; never written
}

func (f Files) equal(g Files) bool {
	return bytes.Equal(f.CA, g.CA) && bytes.Equal(f.Cert, g.Cert) && bytes.Equal(f.Key, g.Key) && bytes.Equal(f.Revoked, g.Revoked) &&
		bytes.Equal(f.crls, g.crls)
}

// ReadFiles reads a credentials directory. Errors: NotFound, PermissionDenied, InvalidArgument.
func ReadFiles(dir string) (f Files, err error) {
	f.Cert, err = readText(filepath.Join(dir, CertFile), false)
	if err != nil {
		return f, err
	}
	f.CA, err = readText(filepath.Join(dir, CAFile), false)
	if err != nil {
		return f, err
	}
	f.Key, err = ReadSecret(filepath.Join(dir, KeyFile))
	if err != nil {
		return f, err
	}
	f.Revoked, err = readFile(filepath.Join(dir, RevokedFile), false)
	if err != nil && !errors.Is(err, errs.NotFound) {
		return f, err
	}
	f.Revoked, f.crls = revocationText(f.Revoked), readCRLs(dir)
	return f, nil
}

// readCRLs returns the CRLs that have files of their own, such as ca.crl and ca-crl.pem. A file
// that has none yields an empty block, which Credentials.Ignored reports.
func readCRLs(dir string) (all []byte) {
	names, _ := fs.Glob(os.DirFS(dir), crlFiles) // the pattern is valid
	for _, name := range names {
		if !slices.Contains([]string{".crl", ".pem", ".der"}, filepath.Ext(name)) {
			continue
		}
		text, _ := readFile(filepath.Join(dir, name), false)
		text = revocationText(text)
		if !crlText.Match(text) {
			text = pem.EncodeToMemory(&pem.Block{Type: crlBlock})
		}
		all = append(all, text...)
	}
	return all
}

// Write stores the files that are not nil in dir, which it creates. The certificate comes
// last, so a directory that has one is complete.
func (f Files) Write(dir string) error {
	for _, file := range []struct {
		name string
		data []byte
	}{{KeyFile, f.Key}, {CAFile, f.CA}, {RevokedFile, f.Revoked}, {CertFile, f.Cert}} {
		if file.data == nil {
			continue
		}
		if err := WriteFile(filepath.Join(dir, file.name), file.data); err != nil {
			return err
		}
	}
	return nil
}

// ReadSecret reads a file that holds a private key, and refuses it if other users can read
// it. A file that root owns may be readable by its group: that is how Kubernetes and systemd
// hand a secret to a service.
func ReadSecret(path string) ([]byte, error) { return readText(path, true) }

func readText(path string, secret bool) ([]byte, error) {
	data, err := readFile(path, secret)
	if err != nil {
		return nil, err
	}
	return textfile.Decode(data), nil
}

func readFile(path string, secret bool) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fileError(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fileError(err)
	}
	if secret && exposed(info) {
		return nil, errs.New(errs.PermissionDenied, "read "+path, "other users have access to the key (mode %04o)", info.Mode().Perm()).
			WithHint("chmod 600 %s", path)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if len(data) > maxFile {
		return nil, errs.New(errs.InvalidArgument, "read "+path, "the file is larger than %d bytes", maxFile)
	}
	return data, fileError(err)
}

func exposed(info fs.FileInfo) bool {
	if info.Sys().(*syscall.Stat_t).Uid == 0 {
		return info.Mode()&0o037 != 0
	}
	return info.Mode()&0o077 != 0
}

func fileError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errs.As(err, errs.NotFound, "")
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return errs.As(err, errs.PermissionDenied, "")
	}
	return errs.As(err, errs.InvalidArgument, "")
}

// WriteFile replaces a file atomically and durably, with mode 0600. When root writes, the
// file goes to the owner of its directory, so that a service can read what sudo made for it.
func WriteFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fileError(err)
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return fileError(err)
	}
	defer dir.Close()
	f, err := os.CreateTemp(dir.Name(), ".new-*")
	if err != nil {
		return fileError(err)
	}
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	if err = errors.Join(err, inheritOwner(f, dir), f.Sync(), f.Close()); err == nil {
		err = errors.Join(os.Rename(f.Name(), path), dir.Sync())
	}
	return fileError(err)
}

// MkdirPublic creates a directory and its missing parents with mode 0755, whatever the umask.
func MkdirPublic(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := MkdirPublic(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

func inheritOwner(f, dir *os.File) error {
	info, err := dir.Stat()
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return f.Chown(int(owner.Uid), int(owner.Gid))
}

// ParseCertificates returns the certificates in PEM text, of which there must be at least
// one. It skips other blocks. Error: InvalidArgument.
func ParseCertificates(text []byte) (list []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, errs.As(err, errs.InvalidArgument, "")
		}
		list = append(list, cert)
	}
	if list == nil {
		return nil, errs.New(errs.InvalidArgument, "", "no certificate in PEM format")
	}
	return list, nil
}

// EncodeCertificates returns certificates as PEM text.
func EncodeCertificates(list ...*x509.Certificate) (text []byte) {
	for _, cert := range list {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return text
}

// KeyID identifies a certificate's key: the SHA-256 of its SubjectPublicKeyInfo, in
// hexadecimal. Renewal keeps the key, so revoking it also covers renewed certificates.
func KeyID(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}
