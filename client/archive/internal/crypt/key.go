package crypt

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"

	"strake/client/archive/internal/format"
	"strake/internal/errs"
)

const maxFileBytes = 1 << 20

// Key is an age identity. The nil Key leaves data as it is, and names it by its SHA-256.
type Key struct {
	id        string
	secret    []byte
	identity  age.Identity
	recipient age.Recipient
}

// Keys holds the keys from one key file. The first encrypts new archives.
type Keys []*Key

// Generate returns the content of a new key file.
func Generate() ([]byte, error) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, err
	}
	return []byte("# A key for strake archives. Without it, they cannot be restored.\n" + identity.String() + "\n"), nil
}

var secretKey = regexp.MustCompile(`(?i)AGE-SECRET-KEY-[A-Z0-9-]+`)

// Load reads a file of age identities. Error: InvalidArgument.
func Load(path string) (keys Keys, _ error) {
	const op = "read the encryption key"
	const hint = "name a file from `strake archive keygen` or `age-keygen`, without a passphrase"
	if secretKey.MatchString(path) {
		return nil, errs.New(errs.InvalidArgument, op, "that is a key, not the name of a file").WithHint(hint)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.InvalidArgument, Cause: err, Hint: hint}
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes))
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.InvalidArgument, Cause: err, Hint: hint}
	}
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\x00", "")) { // UTF-16 has a zero beside each character
		line, _, _ = strings.Cut(line, "#")
		for _, secret := range secretKey.FindAllString(line, -1) {
			key := parse(strings.ToUpper(secret))
			if key == nil {
				return nil, errs.New(errs.InvalidArgument, op, "key %d of %s is incomplete or mistyped", len(keys)+1, path).WithHint("copy the file again")
			}
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, errs.New(errs.InvalidArgument, op, "%s has no line that starts with AGE-SECRET-KEY-", path).WithHint(hint)
	}
	return keys, nil
}

// parse returns nil instead of age's errors, which may quote the secret.
func parse(secret string) *Key {
	k := &Key{secret: []byte(secret)}
	if identity, err := age.ParseX25519Identity(secret); err == nil {
		k.identity, k.recipient = identity, identity.Recipient()
	} else if identity, err := age.ParseHybridIdentity(secret); err == nil {
		k.identity, k.recipient = identity, identity.Recipient()
	} else {
		return nil
	}
	k.id = k.Sum([]byte("strake archive key")).String()[:16]
	return k
}

// Current returns the key of new archives, or nil.
func (keys Keys) Current() *Key {
	if len(keys) == 0 {
		return nil
	}
	return keys[0]
}

// ErrNoKey is the cause of the error for an archive whose key was not given.
var ErrNoKey = errors.New("its key is missing")

// Find returns the key with an ID, and nil for the empty ID. Error: Unauthenticated, with the cause ErrNoKey.
func (keys Keys) Find(id string) (*Key, error) {
	if i := slices.IndexFunc(keys, func(k *Key) bool { return k.id == id }); i >= 0 {
		return keys[i], nil
	} else if id == "" {
		return nil, nil
	}
	hint := "name the key file with --encryption-key"
	if len(keys) > 0 {
		hint = "the key file has key " + keys[0].id + "; name the right one with --encryption-key, or add its line to this one"
	}
	return nil, &errs.Error{Kind: errs.Unauthenticated, Message: "it is encrypted with key " + id, Cause: ErrNoKey, Hint: hint}
}

// ID identifies the key, and reveals nothing about it.
func (k *Key) ID() string {
	if k == nil {
		return ""
	}
	return k.id
}

// Sum is a format.Hasher.
func (k *Key) Sum(p []byte) format.Hash {
	if k == nil {
		return sha256.Sum256(p)
	}
	mac := hmac.New(sha256.New, k.secret)
	mac.Write(p)
	return format.Hash(mac.Sum(nil))
}

// Encrypt appends p to out, as an age file.
func (k *Key) Encrypt(out *bytes.Buffer, p []byte) error {
	if k == nil {
		_, err := out.Write(p)
		return err
	}
	w, err := age.Encrypt(out, k.recipient)
	if err != nil {
		return err
	}
	_, err = w.Write(p)
	return errors.Join(err, w.Close())
}

// Decrypt returns the content of an age file, which replaces p. Error: Corrupt.
func (k *Key) Decrypt(p []byte) ([]byte, error) {
	if k == nil {
		return p, nil
	}
	out := bytes.NewBuffer(p[:0]) // the content is shorter, and never overtakes the reader
	r, err := age.Decrypt(bytes.NewReader(p), k.identity)
	if err == nil {
		_, err = io.Copy(struct{ io.Writer }{out}, r) // ReadFrom would grow the buffer
	}
	if err != nil {
		return nil, format.Corrupt("the object cannot be decrypted")
	}
	return out.Bytes(), nil
}
