package ctl

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/ctl/doctor"
)

// configFlag writes a configuration file. Naming it keeps the doctor from other daemons on the machine.
func configFlag(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "strake.toml")
	must(t, os.WriteFile(path, []byte(text), 0o644))
	return " --config " + path
}

// wantFindings requires findings in the doctor's JSON, each given as "STATUS CHECK: part of the message".
func wantFindings(t *testing.T, out string, wanted ...string) {
	t.Helper()
	var r struct{ Findings []doctor.Finding }
	must(t, json.Unmarshal([]byte(out), &r))
	for _, want := range wanted {
		start, text, _ := strings.Cut(want, ": ")
		found := false
		for _, f := range r.Findings {
			found = found || string(f.Status)+" "+f.Check == start && strings.Contains(f.Message, text)
		}
		if !found {
			t.Errorf("no finding %q in %s", want, out)
		}
	}
}

// filesIn returns the contents of the files below a directory.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			var text []byte
			text, err = os.ReadFile(path)
			files[path] = string(text)
		}
		return err
	}))
	return files
}

func TestDoctorWorksWithoutACellAndWithABrokenConfiguration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		missing := filepath.Join(t.TempDir(), "nvme0")
		out, _, code := run(strings.Fields("doctor -o json --device " + missing + configFlag(t, ""))...)
		wantFindings(t, out, "problem file-system: does not exist", "unchecked cell: none answers", "unchecked clock: skew", "unchecked versions: cell")
		if _, err := os.Stat(missing); code != 1 || err == nil {
			t.Errorf("exit %d; the device: %v", code, err)
		}
		out, _, _ = run(strings.Fields("doctor -o json --role meta" + configFlag(t, "cel = 'a'"))...)
		wantFindings(t, out, "problem config: unknown keys: cel", "ok versions: this is strake")
		out, _, _ = run(strings.Fields("doctor -o json --role meta" + configFlag(t, "[meta]\nrebuild-after = '1s'"))...)
		wantFindings(t, out, "problem config: too short")
		if out, _, _ = run(strings.Fields("doctor --offline --device " + missing + configFlag(t, ""))...); !strings.Contains(out, "try: mount its drive") {
			t.Errorf("no remedy in %s", out)
		}
	})
}

func TestDoctorFindsADeviceThatIsNamedTwice(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(dir, link))
	for _, again := range []string{dir + "/", link} {
		out, _, _ := run(strings.Fields("doctor --offline -o json --device " + dir + " --device " + again + configFlag(t, ""))...)
		wantFindings(t, out, "problem file-system: are the same directory")
	}
}

func TestDoctorAsksACellAndChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, line := startSecureCell(t, "1h"), "doctor -o json --role gateway"+configFlag(t, "")
		c.login("alice")
		c.ok("0", "ca issue --role monitor --name p --out "+filepath.Join(c.dir, "monitor"))
		audit := c.ok("0", "audit")
		for who, servers := range map[string]string{"1": "ok cell: 3 chunk servers", "alice": "unchecked cell: may not list", "monitor": "unchecked cell: may not list"} {
			out, _, _ := c.run(who, line)
			wantFindings(t, out, servers, "ok cell: 127.0.0.1:7402 answers", "ok clock: that of 127.0.0.1:7401", "ok certificates: valid until")
		}
		if after := c.ok("0", "audit"); after != audit {
			t.Errorf("the audit log grew:\n%s", after)
		}
		must(t, c.chunkds[2].Close())
		c.chunkds[2] = nil
		out, _, _ := c.run("0", line)
		wantFindings(t, out, "problem cell: 127.0.0.1:7412")
		out, _, _ = c.run("none", line)
		wantFindings(t, out, "problem cell: 127.0.0.1:7400")
	})
}

func TestDoctorDoesNotRenewACertificateThatIsDue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "1m")
		c.ok("alice", "login --token "+c.ok("0", "ca token --role client --tenant default --name alice --valid 1m"))
		time.Sleep(40 * time.Second)
		dir := filepath.Join(c.dir, "alice")
		before := filesIn(t, dir)
		out, _, _ := c.run("alice", "doctor -o json --role gateway"+configFlag(t, ""))
		wantFindings(t, out, "ok cell: 127.0.0.1:7400 answers")
		if !maps.Equal(before, filesIn(t, dir)) {
			t.Error("the doctor changed the credentials")
		}
		if c.ok("alice", "volume ls"); maps.Equal(before, filesIn(t, dir)) {
			t.Error("the certificate was not due")
		}
	})
}

// unpack returns a bundle's files by their path below its top directory.
func unpack(t *testing.T, archive string) map[string]string {
	zipped, err := gzip.NewReader(strings.NewReader(archive))
	must(t, err)
	files := map[string]string{}
	for r := tar.NewReader(zipped); ; {
		h, err := r.Next()
		if err == io.EOF {
			return files
		}
		must(t, err)
		content, err := io.ReadAll(r)
		must(t, err)
		_, name, _ := strings.Cut(h.Name, "/")
		files[name] = string(content)
	}
}

// plantSecrets gives a cell S3 keys and join tokens, and misplaces them as people do. It returns
// them with the cell's private keys, and a log that holds them all.
func plantSecrets(t *testing.T, c *secureCell) (secrets []string, log string) {
	const keyID, key, fileKey, session = "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCY", "je7MtGbClwBF/2Zp9Utk/h3yCo8nvb", "FwoGZXIvYXdzEBYaD"
	token := strings.TrimSpace(c.ok("0", "ca token --role admin --name eve"))
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": keyID, "AWS_SECRET_ACCESS_KEY": key, "AWS_SESSION_TOKEN": session, "STRAKE_TOKEN": token} {
		t.Setenv(name, value)
	}
	s3File, s3Text := filepath.Join(c.dir, "s3"), "[default]\naws_access_key_id = "+keyID+"\naws_secret_access_key = "+fileKey+"\n"
	must(t, os.WriteFile(s3File, []byte(s3Text), 0o600))
	c.ok("0", "volume create train --size 1MiB --k 2 --m 1")
	c.ok("0", "policy set train --to s3://backup/cell --endpoint http://127.0.0.1:1 --s3-credentials "+s3File)
	c.ok("0", "policy set train --yes --to s3://backup/"+key+" --endpoint http://127.0.0.1:1 --s3-credentials "+s3File)
	misplaced := strings.TrimSpace(c.ok("0", "ca token --role chunk"))
	c.run("0", "ca revoke "+misplaced+" --yes")

	secrets = []string{keyID, key, fileKey, session, strings.TrimPrefix(token, "strake1_"), strings.TrimPrefix(misplaced, "strake1_")}
	c.mu.Lock()
	log = c.log.String() + s3Text + fmt.Sprintln("+ strake login", token, misplaced, key, session)
	c.mu.Unlock()
	for _, text := range filesIn(t, c.dir) {
		if strings.Contains(text, "PRIVATE KEY") {
			secrets, log = append(secrets, strings.Split(text, "\n")[1]), log+text
		}
	}
	return secrets, log
}

func TestABundleOfATLSCellHoldsNoSecret(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, dir := startSecureCell(t, "1h"), t.TempDir()
		secrets, log := plantSecrets(t, c)
		path, logFile := filepath.Join(dir, "b.tar.gz"), filepath.Join(dir, "cell.log")
		must(t, os.WriteFile(logFile, []byte(log), 0o644))
		line := "support bundle " + path + " --role server --log " + logFile + configFlag(t, "[chunkd]\ndomain = 'https://me:"+secrets[2]+"@host'")
		out, bad, code := c.run("0", line)
		if info, err := os.Stat(path); code != 0 || err != nil || info.Mode().Perm() != 0o600 || len(secrets) < 14 {
			t.Fatalf("exit %d, %s; the file: %v, %v; %d secrets", code, bad, info, err, len(secrets))
		}
		files := unpack(t, filesIn(t, dir)[path])
		files["the output"] = out + bad
		for name, content := range files {
			for _, secret := range secrets {
				if strings.Contains(name+content, secret) {
					t.Errorf("%s holds the secret %s", name, secret)
				}
			}
		}
		for name, want := range map[string]string{"cell/status.json": `"servers_up": 3`, "cell/policy-ls.json": "s3://backup/***", "cell/audit.json": "SetPolicy",
			"config-show.json": "https://me:***@host", "logs/1-cell.log.txt": "strake1_***", "doctor.txt": "valid until", "host/proc-meminfo.txt": "MemTotal"} {
			if !strings.Contains(files[name], want) {
				t.Errorf("%s lacks %q: %.500s", name, want, files[name])
			}
		}
		var m doctor.BundleManifest
		must(t, json.Unmarshal([]byte(files["manifest.json"]), &m))
		for _, missing := range m.Missing {
			if strings.HasPrefix(missing.Name, "cell/") {
				t.Errorf("not collected: %+v", missing)
			}
		}
		c.refused("0", line, "already-exists", "exists")
	})
}

func TestABundleWithoutACellSaysWhatItLacks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		out, bad, code := run(strings.Fields("support bundle - --role meta" + configFlag(t, ""))...)
		if code != 0 {
			t.Fatalf("exit %d: %s", code, bad)
		}
		if files := unpack(t, out); !strings.Contains(files["manifest.json"], "does not answer") || files["doctor.json"] == "" {
			t.Errorf("the manifest: %s", files["manifest.json"])
		}
	})
}

// progressHook is called with each message of a command.
type progressHook func(message string)

func (h progressHook) Write(p []byte) (int, error) {
	h(string(p))
	return len(p), nil
}

// A closed pipe, as in `2>&1 | head`, kills the command at one of its messages.
func TestABundleHasNoFileUntilItIsWhole(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dir, flags := t.TempDir(), " --offline --role meta"+configFlag(t, "")
		path, messages := filepath.Join(dir, "b.tar.gz"), 0
		p := program()
		p.Network = testNet
		code := p.Main(strings.Fields("support bundle "+path+flags), io.Discard, progressHook(func(message string) {
			if messages++; len(filesIn(t, dir)) > 0 {
				t.Errorf("there is a file at %q", message)
			}
		}))
		if code != 0 || messages == 0 || unpack(t, filesIn(t, dir)[path])["manifest.json"] == "" {
			t.Errorf("exit %d after %d messages", code, messages)
		}
		if _, bad, code := run(strings.Fields("support bundle " + filepath.Join(dir, "b.ZIP") + flags)...); code != 2 || !strings.Contains(bad, "is a tar.gz") {
			t.Errorf("a name of another format: exit %d, %s", code, bad)
		}
	})
}
