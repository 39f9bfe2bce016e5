package doctor

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network/memnet"
	"strake/internal/telemetry"
)

func TestSecretsAreMaskedInTextAndJSON(t *testing.T) {
	r := NewRedactor([]string{"AWS_SECRET_ACCESS_KEY= HIDDEN/bare+1\r", "HOME=/home/alice", "A_TOKEN=up"})
	for _, text := range []string{
		"bad name strake1_HIDDEN-x_HIDDEN", "STRAKE1_HIDDEN", "nqn.a DHHC-1:00:HIDDEN+/=:", "key AKIAHIDDEN0123456789", "it was HIDDEN/bare+1.",
		"aws_secret_access_key = HIDDEN\r\n", "AWS_SESSION_TOKEN=HIDDEN", "aws_access_key_id=HIDDEN", "password: HIDDEN", `password="a \"b\" HIDDEN"`,
		"secret='a HIDDEN'", `{"SecretAccessKey": "HIDDEN"}`, `msg="got {\"token\":\"HIDDEN\"}"`, "login --token HIDDEN", "X-Amz-Security-Token: HIDDEN",
		"https://user:HIDDEN@s3/b", "etcd://root:a@b/HIDDEN@e1/prod", "GET /k?X-Amz-Credential=HIDDEN%2F1&X-Amz-Signature=HIDDEN", "Authorization: AWS4 x, HIDDEN",
		"-----BEGIN PRIVATE KEY-----\nHIDDEN\n-----END PRIVATE KEY-----\n", `"-----BEGIN EC PRIVATE KEY-----\nHIDDEN\n-----END EC PRIVATE KEY-----\n"`,
		"-----BEGIN PRIVATE KEY-----\r\nHIDDEN\r\nHIDDEN", "HIDDEN\nHIDDEN==\n-----END PRIVATE KEY-----",
		"12:00 a: -----BEGIN PRIVATE KEY-----\n12:00 a: HIDDEN\n12:00 a: -----END PRIVATE KEY-----",
		`run --password "a HIDDEN" --token 'a HIDDEN'`, `args=["--password","HIDDEN"]`, `['--token', 'a HIDDEN']`, `msg="run --secret \"a HIDDEN\""`,
		"api_key: HIDDEN", "  - secret_key: a HIDDEN", "passphrase: a HIDDEN", "token: HIDDEN", "12:00 h sh[7]:   token: HIDDEN", "got X-Api-Key: HIDDEN",
		"the token: HIDDEN0123456789", "password=a&HIDDEN b=1", "password=a'HIDDEN", `password=\HIDDEN`, `password='a"HIDDEN'`, `{\"token\":\"a'HIDDEN\"}`,
		"password = correct HIDDEN battery", "password='it''s HIDDEN'", `{"token": 1HIDDEN}`, "aws configure set aws_secret_access_key HIDDEN",
		"\x1b[36mpassword\x1b[0m=HIDDEN", "\x1b[2mpassword=\x1b[0m\"a HIDDEN\"",
	} {
		encoded, _ := json.Marshal(map[string]any{"list": []string{text}, "api_key": "HIDDEN", "args": []string{"--token", "HIDDEN"}})
		clean, err := r.JSON(encoded)
		if got := r.Text(text); strings.Contains(got+string(clean), "HIDDEN") || err != nil || !json.Valid(clean) {
			t.Errorf("%q became %q and %s: %v", text, got, clean, err)
		}
	}
}

func TestOrdinaryTextIsKept(t *testing.T) {
	r := NewRedactor([]string{"HOME=/home/alice", "A_TOKEN=up"})
	for _, text := range []string{"server 3 is up in /home/alice", "renew the block token: unavailable", "etcd://e1:2379/prod?user=a&password-file=/etc/p",
		`credentials=/etc/strake/s3 tokens=4`, "s3://bucket/v@1", "--password-file /etc/p", "verify the signature: expired",
		"-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"} {
		if got := r.Text(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
	if got, err := r.JSON([]byte(`{"id":18446744073709551615}`)); err != nil || !bytes.Contains(got, []byte("18446744073709551615")) {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestLogsAreReadAsTextOrRefused(t *testing.T) {
	dir := t.TempDir()
	read := func(content string) (string, error) {
		path := filepath.Join(dir, "log")
		must(t, os.WriteFile(path, []byte(content), 0o644))
		text, err := ReadLog(path)
		return string(text), err
	}
	for content, want := range map[string]string{"": "", "\xff\xfea\x00=\x001\x00": "a=1", "\ufeffgröße\r\n": "größe\r\n", "a\n\x00\x00b": "a\nb",
		strings.Repeat("x", maxLog) + "\nlast\n": "last\n"} {
		if got, err := read(content); got != want || err != nil {
			t.Errorf("%.20q: got %.20q, %v, want %q", content, got, err, want)
		}
	}
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, _ = io.WriteString(w, strings.Repeat("password="+rand.Text(), 9))
	must(t, w.Close())
	_, compressed := read(zipped.String())
	_, directory := ReadLog(dir)
	_, missing := ReadLog(filepath.Join(dir, "none"))
	if !errors.Is(compressed, errs.InvalidArgument) || !errors.Is(directory, errs.InvalidArgument) || !errors.Is(missing, errs.NotFound) {
		t.Errorf("got %v; %v; %v", compressed, directory, missing)
	}
}

func TestJournalEntriesKeepTheirLines(t *testing.T) {
	if got := string(oldestFirst([]byte("c\nb1\n  b2\na\n"))); got != "a\nb1\n  b2\nc\n" {
		t.Errorf("got %q", got)
	}
}

func TestItemsThatFailOrHangAreListedWithoutSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := WriteBundle(t.Context(), io.Discard, Bundle{Name: "b", Redactor: NewRedactor(nil), Progress: func(string) {}, Items: []BundleItem{
			{"hangs", func(context.Context) ([]byte, error) { <-t.Context().Done(); return nil, nil }},
			{"fails", func(context.Context) ([]byte, error) { return nil, errors.New("bad strake1_abc") }},
			FixedItem("strake1_abc", nil)}})
		must(t, err)
		got, _ := json.Marshal([]any{m.Files, m.Missing})
		if want := `[["strake1_***"],[{"name":"hangs","reason":"no result within 30s"},{"name":"fails","reason":"bad strake1_***"}]]`; string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestMetricsBeyondLoopbackAreReadOverTLS(t *testing.T) {
	n := memnet.New()
	cell := identitytest.New(t, n)
	e, err := telemetry.Listen(t.Context(), cell.Policy(identity.Chunk, "c"), "192.0.2.1:9410", slog.New(slog.DiscardHandler))
	must(t, err)
	defer e.Close()
	if text, err := ReadMetrics("m", e.Address(), cell.Policy(identity.Admin, "a"), false).Collect(t.Context()); !bytes.Contains(text, []byte("strake_certificate_expiry")) {
		t.Errorf("got %.100q, %v", text, err)
	}
	if _, err := ReadMetrics("m", e.Address(), identitytest.New(t, n).Policy(identity.Admin, "a"), false).Collect(t.Context()); !errors.Is(err, errs.Unauthenticated) {
		t.Errorf("a server of another cell: got %v", err)
	}
}
