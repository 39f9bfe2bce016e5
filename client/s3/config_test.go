package s3

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/errs"
)

// These tests only resolve settings. They send no request.

func TestSettingsFollowTheAWSOrder(t *testing.T) {
	home := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(home, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write(".aws/credentials", "\ufeff[default]\r\naws_access_key_id = home\r\nAWS_SECRET_ACCESS_KEY= s \r\n# aws_access_key_id = no\r\n[ lab ]\r\naws_access_key_id=lab\r\naws_secret_access_key=s")
	write(".aws/config", "[profile lab]\nregion = lab-1\nendpoint_url = http://127.0.0.1:1\n[profile sso]\ncredential_process = /bin/false\n")
	named := write("named", "aws_access_key_id = \"named\"\naws_secret_access_key = s\nendpoint_url = http://127.0.0.1:2\n")
	keys := "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=s AWS_REGION=env-1 AWS_ENDPOINT_URL=http://127.0.0.1:3"
	for _, c := range []struct {
		cfg       Config
		env, want string
	}{
		{Config{Endpoint: "127.0.0.1:4"}, "", "home s us-east-1 127.0.0.1:4"},
		{Config{}, "AWS_PROFILE=lab", "lab s lab-1 http://127.0.0.1:1"},
		{Config{}, keys + " AWS_PROFILE=lab", "env s env-1 http://127.0.0.1:3"},
		{Config{Profile: "lab"}, keys, "lab s env-1 http://127.0.0.1:3"},
		{Config{CredentialsFile: named}, keys + " AWS_PROFILE=lab", "named s us-east-1 http://127.0.0.1:2"},
		{Config{Anonymous: true}, keys, "  env-1 http://127.0.0.1:3"},
		{Config{}, "AWS_ACCESS_KEY_ID=half", "unauthenticated"},
		{Config{Profile: "sso"}, "", "unauthenticated"},
		{Config{Profile: "typo"}, keys, "unauthenticated"},
		{Config{CredentialsFile: named + ".missing"}, keys, "unauthenticated"},
	} {
		env := map[string]string{"HOME": home}
		for pair := range strings.FieldsSeq(c.env) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		s, err := c.cfg.resolve(func(name string) string { return env[name] })
		got := strings.Join([]string{s[accessKey], s[secretKey], s["region"], s["endpoint_url"]}, " ")
		if err != nil {
			got = errs.KindOf(err).String()
		}
		if got != c.want {
			t.Errorf("%+v with %q: got %q (%v), want %q", c.cfg, c.env, got, err, c.want)
		}
	}
}

func TestFileWithOneNamedProfileAndComments(t *testing.T) {
	path := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(path, []byte("[prod] # ours\naws_access_key_id = id # new\naws_secret_access_key = a#b;c\t; old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (Config{CredentialsFile: path}).resolve(nil); !strings.Contains(errs.HintOf(err), "--profile: prod") {
		t.Errorf("got %v with the hint %q", err, errs.HintOf(err))
	}
	if s, err := (Config{CredentialsFile: path, Profile: "prod"}).resolve(nil); err != nil || s[accessKey] != "id" || s[secretKey] != "a#b;c" {
		t.Errorf("got %v, %v", s, err)
	}
}

func TestURLsAsPeopleTypeThem(t *testing.T) {
	for _, text := range []string{"s3://bucket/a/b", " S3://bucket/a/b/ ", "s3://bucket//a/b//"} {
		if u, err := ParseURL(text); err != nil || u.Dir().String() != "s3://bucket/a/b/" {
			t.Errorf("%q: got %v, %v", text, u.Dir(), err)
		}
	}
	_, inURL := ParseURL("s3://user:hunter2@bucket/a")
	_, inEndpoint := ParseEndpoint("http://user:hunter2@127.0.0.1:1")
	for _, err := range []error{inURL, inEndpoint} {
		if !errors.Is(err, errs.InvalidArgument) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want a refusal without the password", err)
		}
	}
}

func FuzzProfile(f *testing.F) {
	f.Add([]byte("[profile a]\r\nregion = x\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s := (settings{}); !parseProfile(text, "a", s) && len(s) > 0 {
			t.Fatalf("took %v from other profiles", s)
		}
	})
}
