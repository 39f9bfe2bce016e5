package archive

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/ctl/bench/localcell"
	"strake/e2e/archive/s3test"
	"strake/internal/porttest"
)

// TestABundleHoldsNoSecretThatTheCellUsed takes the logs and metrics of real daemons, which have
// archived with good and bad S3 keys over TLS, and finds the daemons by itself.
func TestABundleHoldsNoSecretThatTheCellUsed(t *testing.T) {
	dir := t.TempDir()
	credentials, config := filepath.Join(dir, "credentials"), filepath.Join(dir, "strake.toml")
	t.Setenv("STRAKE_CREDENTIALS", credentials)
	if r, err := localcell.Command(t.Context(), *strake, "ca", "init"); err != nil || r.Code != 0 {
		t.Fatalf("ca init: %+v, %v", r, err)
	}
	metrics, err := porttest.Reserve(t)
	if err == nil {
		err = os.WriteFile(config, []byte("[meta]\nmetrics = '"+metrics+"'\n"), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t, localcell.Options{Chunkds: 3, MetaArgs: []string{"--config", config}, ChunkdArgs: []string{"--config", config}})
	run := func(line string) string { return s.run(line + " --credentials " + credentials) }
	const wrongKey = "a-wrong-secret-key"
	wrong := filepath.Join(dir, "wrong")
	s.must(os.WriteFile(wrong, bytes.ReplaceAll(s3test.CredentialsFile(s.endpoint), []byte(s3test.SecretKey), []byte(wrongKey)), 0o600))
	for volume, keys := range map[string]string{"good": s.credentials, "bad": wrong} {
		run("volume create " + volume + " --size 1MiB")
		run("policy set " + volume + " --every 1s --keep 1 --to " + store + " --s3-credentials " + keys)
	}
	archived := regexp.MustCompile(`(?m)^good .* \d\d:\d\d:\d\d`)
	s.eventually("policy ls --credentials "+credentials, func(out string) bool {
		return archived.MatchString(out) && strings.Contains(out, "Signature")
	})
	token := strings.TrimSpace(run("ca token --role client --tenant default --name alice"))
	s.run("login --credentials "+filepath.Join(dir, "alice"), "STRAKE_TOKEN="+token)

	line := "support bundle - --config " + config
	for _, p := range s.cell.Servers() {
		line += " --log " + p.Log()
	}
	zipped, err := gzip.NewReader(strings.NewReader(run(line)))
	s.must(err)
	bundle, err := io.ReadAll(zipped)
	s.must(err)
	secrets := []string{s3test.AccessKey, s3test.SecretKey, wrongKey, strings.TrimPrefix(token, "strake1_")}
	keys, _ := filepath.Glob(credentials + "/*/*.key")
	for _, path := range keys {
		key, err := os.ReadFile(path)
		s.must(err)
		secrets = append(secrets, strings.Split(string(key), "\n")[1])
	}
	for _, secret := range secrets {
		if bytes.Contains(bundle, []byte(secret)) {
			t.Errorf("the bundle holds %s", secret)
		}
	}
	for _, want := range []string{"strake_policy_failing{", "Signature", "listens on " + s.cell.Chunkds[2].Control, "chunkd-3.log.txt"} {
		if !bytes.Contains(bundle, []byte(want)) {
			t.Errorf("the bundle lacks %q", want)
		}
	}
}
