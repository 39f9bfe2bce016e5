package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/errs"
)

// These tests imitate what other stores do and versitygw does not.

func writeProfile(t *testing.T, path, key, settings string) {
	if err := os.WriteFile(path, []byte("aws_access_key_id = "+key+"\naws_secret_access_key = s\n"+settings), 0o600); err != nil {
		t.Fatal(err)
	}
}

// serve returns a bucket on a loopback server, and its credentials file.
func serve(t *testing.T, settings string, handle http.HandlerFunc) (*Bucket, string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		handle(w, r)
	}))
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "credentials")
	writeProfile(t, path, "old", settings)
	b, err := Open("bucket", Config{Endpoint: server.URL, CredentialsFile: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b, path
}

func refuse(w http.ResponseWriter, status int, code string) {
	http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
}

func TestDecompressedObjectIsRefused(t *testing.T) {
	for _, chunked := range []bool{false, true} {
		b, _ := serve(t, "", func(w http.ResponseWriter, _ *http.Request) {
			if chunked {
				w.(http.Flusher).Flush()
			}
			fmt.Fprint(w, "0123456789")
		})
		if got, err := io.ReadAll(b.Stream(t.Context(), Object{Key: "k", Size: 4}, 0)); !strings.Contains(fmt.Sprint(err), "decompresses") {
			t.Errorf("chunked %v: got %q, %v", chunked, got, err)
		}
		if _, err := io.ReadAll(b.Stream(t.Context(), Object{Key: "k", Size: 10}, 0)); err != nil {
			t.Errorf("chunked %v: a whole object: %v", chunked, err)
		}
		if o, err := b.Stat(t.Context(), "k"); chunked && err == nil {
			t.Errorf("got %+v for an object of unknown size", o)
		}
	}
}

func TestWritesCarryWhatTheStoreRequires(t *testing.T) {
	const sse = "X-Amz-Server-Side-Encryption"
	for _, c := range []struct {
		settings, header, value string
		status                  int
	}{
		{"server_side_encryption = aes256", sse, "AES256", 403},
		{"sse_kms_key_id = k", sse, "aws:kms", 403},
		{"sse_kms_key_id = k", sse + "-Aws-Kms-Key-Id", "k", 403},
		{"request_checksum_calculation = WHEN_REQUIRED", "X-Amz-Checksum-Crc32c", "", 403},
		{"", "X-Amz-Checksum-Crc32c", "", 501},
		{"", "Content-Md5", "kAFQmDzST7DWlj99KOF/cg==", 400},
	} {
		b, _ := serve(t, c.settings, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(c.header) != c.value {
				refuse(w, c.status, "Refused")
			}
		})
		if err := errors.Join(b.PutNew(t.Context(), "k", []byte("abc")), b.Put(t.Context(), "k", []byte("a"), []byte("bc"))); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRefusalsNameTheirCause(t *testing.T) {
	for _, c := range []struct {
		status     int
		code, want string
	}{
		{403, "InvalidObjectState", "Glacier"},
		{403, "AccessDenied", "--sse"},
		{403, "QuotaExceeded", "raise the store's quota"},
		{400, "PathStyleRequestNotAllowed", "addressing_style"},
		{400, "ExpiredToken", "has expired"},
		{501, "NotImplemented", "If-None-Match"},
	} {
		b, _ := serve(t, "", func(w http.ResponseWriter, _ *http.Request) { refuse(w, c.status, c.code) })
		if err := b.PutNew(t.Context(), "k", nil); !strings.Contains(fmt.Sprint(err, errs.HintOf(err)), c.want) {
			t.Errorf("%s: got %v, want %q", c.code, err, c.want)
		}
	}
}

func TestRotatedKeysAreReadAgain(t *testing.T) {
	b, path := serve(t, "", func(w http.ResponseWriter, r *http.Request) {
		if w.Header().Set("Content-Length", "0"); !strings.Contains(r.Header.Get("Authorization"), "=new/") {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	writeProfile(t, path, "new", "")
	if _, err := b.Stat(t.Context(), "k"); err != nil {
		t.Error(err)
	}
}

func TestProfileChoosesVirtualHosts(t *testing.T) {
	b, _ := serve(t, "s3 =\n  addressing_style = virtual\n", nil)
	u, err := b.core.PresignedGetObject(t.Context(), b.name, "k", defaultRetryFor, nil) // it sends nothing
	if err != nil || !strings.HasPrefix(u.Host, "bucket.") || u.Path != "/k" {
		t.Errorf("got %v, %v", u, err)
	}
}

// Amazon's directory buckets return keys in any order, so a page that starts after the last key would miss objects.
func TestAnUnsortedListingIsRefused(t *testing.T) {
	var full []string
	for i := range pageObjects {
		full = append(full, fmt.Sprintf("k%04d", i))
	}
	for name, c := range map[string]struct {
		keys   []string
		listed int
	}{
		"within a page": {[]string{"a", "c", "b"}, 0},
		"between pages": {full, pageObjects}, // The store ignores start-after.
	} {
		b, _ := serve(t, "", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%s</Key></Contents></ListBucketResult>", strings.Join(c.keys, "</Key></Contents><Contents><Key>"))
		})
		listed, failure := 0, error(nil)
		for _, err := range b.List(t.Context(), "", true) {
			failure = err
			if err != nil || listed > c.listed {
				break
			}
			listed++
		}
		if listed != c.listed || !errors.Is(failure, errs.InvalidArgument) || !strings.Contains(failure.Error(), "directory bucket") {
			t.Errorf("%s: got %d objects and %v, want %d and a refusal", name, listed, failure, c.listed)
		}
	}
}
