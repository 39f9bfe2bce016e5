package s3

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/internal/errs"
)

// tokenService is a store on loopback that also exchanges tokens, and accepts only its newest keys.
type tokenService struct {
	mu       sync.Mutex
	token    string
	issued   int
	lifetime time.Duration
	revoked  bool
	outages  []int // the statuses of its next answers, whose errors do not say who is at fault
}

func (s *tokenService) handle(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.Method != http.MethodPost:
		if s.revoked || r.Header.Get("X-Amz-Security-Token") != fmt.Sprint("session", s.issued) || strings.HasSuffix(r.URL.Path, "forbidden") {
			refuse(w, http.StatusForbidden, "AccessDenied")
		}
	case len(s.outages) > 0:
		refuse(w, s.outages[0], "ServiceUnavailable")
		s.outages = s.outages[1:]
	case r.FormValue("WebIdentityToken") != s.token || r.FormValue("RoleArn") != "arn:aws:iam::1:role/backup":
		refuse(w, http.StatusBadRequest, "InvalidIdentityToken")
	default:
		s.issued, s.revoked = s.issued+1, false
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
<AccessKeyId>key</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session%d</SessionToken><Expiration>%s</Expiration>
</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, s.issued, time.Now().Add(s.lifetime).UTC().Format(time.RFC3339))
	}
}

func (s *tokenService) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func TestWebIdentityIsExchangedAndRenewed(t *testing.T) {
	service := &tokenService{token: "first", lifetime: time.Hour}
	static, path := serve(t, "", service.handle)
	file := filepath.Join(t.TempDir(), "token")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(path, "web_identity_token_file = "+file+"\nrole_arn = arn:aws:iam::1:role/backup\n")
	b, err := Open("bucket", Config{Endpoint: static.Endpoint(), CredentialsFile: path})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	want := func(key string, kind errs.Kind, words string, issued int) {
		t.Helper()
		err := b.Put(t.Context(), key, []byte("x"))
		service.change(func() {
			if errs.KindOf(err) != kind || !strings.Contains(fmt.Sprint(err), words) || strings.Contains(fmt.Sprint(err), "second") || service.issued != issued {
				t.Errorf("got %v after %d exchanges, want %q after %d", err, service.issued, words, issued)
			}
		})
	}
	want("k", errs.Unauthenticated, "read the web identity token", 0)
	write(file, "second\n")
	want("k", errs.Unauthenticated, "rejected the web identity token (InvalidIdentityToken)", 0)
	write(file, "first\r\n")
	service.change(func() { service.outages = []int{http.StatusServiceUnavailable, http.StatusTooManyRequests} })
	want("k", errs.OK, "", 1)
	want("k", errs.OK, "", 1)
	want("forbidden", errs.PermissionDenied, "denied access", 2)

	write(file, "second")
	service.change(func() { service.token, service.revoked, service.lifetime = "second", true, -time.Hour })
	want("k", errs.OK, "", 4) // one for the refusal, and one because those keys have expired
}

func TestWebIdentityNeedsItsSettingsAndYieldsToKeys(t *testing.T) {
	resolve := func(c Config, pairs ...string) (settings, error) {
		return c.resolve(func(name string) string {
			for i := 0; i < len(pairs); i += 2 {
				if pairs[i] == name {
					return pairs[i+1]
				}
			}
			return ""
		})
	}
	if _, err := resolve(Config{}, "AWS_ROLE_ARN", "role", "KUBERNETES_SERVICE_HOST", "127.0.0.1"); errs.KindOf(err) != errs.Unauthenticated {
		t.Errorf("without a token file: %v", err)
	}
	if s, _ := resolve(Config{Anonymous: true}, "AWS_WEB_IDENTITY_TOKEN_FILE", "/token"); s[tokenFile] != "" {
		t.Errorf("anonymous: %v", s)
	}
	s, err := resolve(Config{Region: "eu-west-1"}, "AWS_WEB_IDENTITY_TOKEN_FILE", "/token", "AWS_ROLE_ARN", "role")
	if err != nil {
		t.Fatal(err)
	}
	for store, want := range map[string]string{awsEndpoint: "https://sts.eu-west-1.amazonaws.com", "http://127.0.0.1:9000": "http://127.0.0.1:9000"} {
		if w, err := newWebIdentity(s, store); err != nil || w.service.STSEndpoint != want || w.service.RoleARN != "role" { // it sends nothing
			t.Errorf("%s: %+v, %v", store, w, err)
		}
	}
}
