package identity_test

import (
	"reflect"
	"testing"

	"strake/internal/identity"
	"strake/internal/identity/identitytest"
)

func FuzzParse(f *testing.F) {
	f.Add("spiffe://prod/node/gpu7/a/b")
	f.Add(string(identitytest.New(f, nil).Bundle()))
	f.Fuzz(func(t *testing.T, text string) {
		if id, err := identity.Parse(text); err == nil {
			if again, err := identity.Parse(id.URI().String()); err != nil || !reflect.DeepEqual(id, again) {
				t.Errorf("%q is %+v, and then %+v, %v", text, id, again, err)
			}
		}
		if list, err := identity.ParseCertificates([]byte(text)); err == nil && len(list) == 0 {
			t.Error("no certificate and no error")
		}
	})
}

func FuzzRevocations(f *testing.F) {
	files, err := identity.ReadFiles(identitytest.New(f, nil).Dir(identity.Admin, "a"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add("Client/Alice/lab")
	f.Add("# a\n-----BEGIN X509 CRL-----\nMAA=\n-----END X509 CRL-----\n")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := identity.New(identity.Files{CA: files.CA, Cert: files.Cert, Key: files.Key, Revoked: []byte(text)})
		must(t, err)
		if subject, err := identity.ParseSubject(text); err == nil && !c.IsRevoked(subject) && c.Ignored() == nil {
			t.Errorf("%q has no effect", text)
		}
	})
}
