package ca

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/identity"
)

// A token is tokenPrefix and then, in unpadded base64url:
//
//	| CRC-32 of the rest: 4 | roles: 1 | secret: 16 | the CA's key ID: 32 | addresses |
const (
	tokenPrefix = "strake1_"
	// SecretLen is the length of a token's secret, in bytes.
	SecretLen = 16
	// TokenIDLen is the length of a token's ID, in hexadecimal digits.
	TokenIDLen = 12
	pinLen     = 32
)

// Token lets one machine or user join a cell. It has no String method, so that it is not
// printed by accident.
type Token struct {
	Roles     identity.Role
	Secret    [SecretLen]byte
	Pin       string // the key ID of the CA, by which the joiner recognizes the cell
	Addresses string // of the metadata servers, comma-separated
}

// ID names the token without giving its secret away.
func (t Token) ID() string { return fmt.Sprintf("%x", sha256.Sum256(t.Secret[:]))[:TokenIDLen] }

// Encode returns the text form of the token, which users copy and share.
func (t Token) Encode() string {
	pin, _ := hex.DecodeString(t.Pin) // identity.KeyID wrote it
	body := slices.Concat([]byte{byte(t.Roles)}, t.Secret[:], pin, []byte(t.Addresses))
	sum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(sum, body...))
}

// ParseToken parses a token, ignoring quotes, white space and line breaks. Its error,
// InvalidArgument, does not repeat the text.
func ParseToken(text string) (t Token, err error) {
	text = strings.Trim(strings.Join(strings.Fields(text), ""), "\ufeff\"'")
	text, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok {
		return t, errs.New(errs.InvalidArgument, "read the token", "it does not begin with %s", tokenPrefix).
			WithHint("an administrator creates one with `strake ca token`")
	}
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) < 5+SecretLen+pinLen || binary.BigEndian.Uint32(raw) != crc32.ChecksumIEEE(raw[4:]) {
		return t, errs.New(errs.InvalidArgument, "read the token", "it is incomplete or was changed").WithHint("copy all of it again")
	}
	t.Roles, raw = identity.Role(raw[4]), raw[5:]
	t.Secret, raw = [SecretLen]byte(raw), raw[SecretLen:]
	t.Pin, t.Addresses = hex.EncodeToString(raw[:pinLen]), string(raw[pinLen:])
	return t, nil
}
