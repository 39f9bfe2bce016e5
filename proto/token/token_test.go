package token

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/identity/identitytest"
	"strake/internal/layout"
)

func sample() Claims {
	return Claims{Cell: 1, Holder: "spiffe://test/client/c/a", Volume: 2, WriteEpoch: 3, Limit: Limit{4, 5, 6}, Tenant: 7,
		Classes: []layout.Class{2, 4}, Expires: time.Unix(time.Now().Add(Lifetime).Unix(), 0)}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func credentials(authority *identitytest.CA, role identity.Role, tenants ...string) *identity.Credentials {
	return authority.Policy(role, "x", tenants...).Credentials
}

func TestEveryKindOfKeySigns(t *testing.T) {
	authority := identitytest.New(t, nil)
	trusted := credentials(authority, identity.Chunk)
	_, edwards, _ := ed25519.GenerateKey(nil)
	for name, key := range map[string]crypto.Signer{"P-256": must(ca.NewKey()), "P-384": must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		"Ed25519": edwards, "RSA": must(rsa.GenerateKey(rand.Reader, 2048))} {
		cert := must(authority.Sign(ca.Request{Identity: identity.Identity{Role: identity.Meta, Name: "m"}}, key.Public()))
		pair, want := must(tls.X509KeyPair(cert, ca.EncodeKey(key))), sample()
		if got, err := Verify(must(Sign(want, &pair)), trusted); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v (%v), want %+v", name, got, err, want)
		}
	}
}

func TestOnlyTheCellsMetadataServersSign(t *testing.T) {
	authority := identitytest.New(t, nil)
	trusted, revoked := credentials(authority, identity.Chunk), authority.Policy(identity.Meta, "stolen").Credentials
	trusted.Revoke([]string{"meta/stolen"})
	for why, signer := range map[string]*identity.Credentials{
		"client/x is not a metadata server": credentials(authority, identity.Client, "a"),
		"admin/x is not a metadata server":  credentials(authority, identity.Admin),
		"chunk/x is not a metadata server":  trusted,
		"not signed by a trusted CA":        credentials(identitytest.New(t, nil), identity.Meta),
		"is revoked":                        revoked,
	} {
		_, err := Verify(must(Sign(sample(), signer.Certificate())), trusted)
		if errs.KindOf(err) != errs.Unauthenticated || !strings.Contains(err.Error(), why) {
			t.Errorf("got %v, want unauthenticated: %s", err, why)
		}
	}
}

func TestATokenOutlivesItsSignerByAtMostItsLifetime(t *testing.T) {
	signer, c := credentials(identitytest.New(t, nil), identity.Meta), sample()
	for late, want := range map[time.Duration]errs.Kind{0: errs.OK, time.Second: errs.Unauthenticated} {
		c.Expires = signer.Leaf().NotAfter.Add(Lifetime + late)
		if _, err := Verify(must(Sign(c, signer.Certificate())), signer); errs.KindOf(err) != want {
			t.Errorf("issued %v after the certificate expired: got %v, want %v", late, err, want)
		}
	}
}

func TestChangedClaimsAreRefused(t *testing.T) {
	signer := credentials(identitytest.New(t, nil), identity.Meta)
	token, _, _ := decode(must(Sign(sample(), signer.Certificate())))
	for i := range token.Claims {
		token.Claims[i] ^= 1
		if c, err := Verify(must(proto.Marshal(token)), signer); err == nil {
			t.Errorf("a change of byte %d was accepted: %+v", i, c)
		}
		token.Claims[i] ^= 1
	}
	token.Claims = protowire.AppendVarint(protowire.AppendTag(token.Claims, 99, protowire.VarintType), 1)
	if _, err := Parse(must(proto.Marshal(token))); errs.KindOf(err) != errs.Version {
		t.Errorf("an unknown claim: got %v, want version", err)
	}
}

func FuzzVerify(f *testing.F) {
	signer, want := credentials(identitytest.New(f, nil), identity.Meta), sample()
	f.Add(must(Sign(want, signer.Certificate())))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, malformed := Parse(b)
		switch got, err := Verify(b, signer); errs.KindOf(err) {
		case errs.Unauthenticated, errs.Version:
		case errs.OK:
			if malformed != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("accepted %+v (%v), which was never signed", got, malformed)
			}
		default:
			t.Fatalf("untyped error: %v", err)
		}
	})
}
