package ctl

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/ctl/cli"
)

type shown struct {
	File     string
	Settings map[string]cli.Setting
}

func showConfig(t *testing.T, args ...string) shown {
	t.Helper()
	out, bad, code := run(append([]string{"config", "show", "-o", "json"}, args...)...)
	var s shown
	if err := json.Unmarshal([]byte(out), &s); code != 0 || err != nil {
		t.Fatalf("exit %d, %s, %v", code, bad, err)
	}
	return s
}

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "strake.toml")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFlagBeatsVariableBeatsFileBeatsDefault(t *testing.T) {
	t.Setenv("STRAKE_CONFIG", "")
	t.Setenv("STRAKE_CELL", "")
	file := writeConfig(t, "cell = \"file:1\"\nclass = \"inference\"\n[chunkd]\nlisten = \"127.0.0.1:9\"\ndevice = [\"/a\", \"/b\"]\n[dev]\nchunkds = 4\n")
	want := func(s shown, key, value, from string) {
		t.Helper()
		if got := s.Settings[key]; got != (cli.Setting{Value: value, From: from}) {
			t.Errorf("%s: got %+v, want %q from %s", key, got, value, from)
		}
	}
	want(showConfig(t), "cell", cli.DefaultCell, "default")
	s := showConfig(t, "--config", file)
	want(s, "cell", "file:1", file)
	want(s, "class", "inference", file)
	want(s, "chunkd.listen", "127.0.0.1:9", file)
	want(s, "chunkd.device", "[/a,/b]", file)
	want(s, "dev.chunkds", "4", file)
	want(s, "meta.listen", cli.DefaultCell, "default")
	t.Setenv("STRAKE_CONFIG", file)
	t.Setenv("STRAKE_CELL", "variable:1")
	t.Setenv("STRAKE_META_SHARD_LENGTH", "16MiB")
	s = showConfig(t)
	want(s, "cell", "variable:1", "STRAKE_CELL")
	want(s, "meta.shard-length", "16MiB", "STRAKE_META_SHARD_LENGTH")
	want(showConfig(t, "--cell", "flag:1"), "cell", "flag:1", "--cell")
}

func TestBadConfigurationIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"sell = \"x\"":                 "unknown keys: sell",
		"[meta]\nlisten-on = \"x\"":    "unknown keys: meta.listen-on",
		"[dev]\nchunkds = \"many\"":    "dev.chunkds",
		"cell = ":                      "read configuration",
		"[meta]\nshard-length = \"x\"": "meta.shard-length",
	} {
		file := writeConfig(t, text)
		_, bad, code := run("config", "check", "--config", file)
		if code != cli.ExitFailed || !strings.Contains(bad, want) || !strings.Contains(bad, file) {
			t.Errorf("%q: exit %d, %s", text, code, bad)
		}
	}
	if _, bad, code := run("config", "check", "--config", "/nowhere/x.toml"); code != cli.ExitFailed || !strings.Contains(bad, "/nowhere/x.toml") {
		t.Errorf("a missing file: exit %d, %s", code, bad)
	}
}

func TestAConfigurationFileHasASizeLimit(t *testing.T) {
	comment := strings.Repeat("#", 1<<20)
	showConfig(t, "--config", writeConfig(t, comment[1:]))
	for _, file := range []string{writeConfig(t, comment), "/dev/zero"} {
		_, bad, code := run("config", "check", "--config", file, "-o", "json")
		if code != cli.ExitFailed || !strings.Contains(bad, "invalid-argument") || !strings.Contains(bad, file+": it has 1 MiB or more") {
			t.Fatalf("%s: exit %d, %s", file, code, bad)
		}
	}
}

func TestCheckRefusesWhatTheDaemonRefuses(t *testing.T) {
	t.Chdir(t.TempDir())
	const chunkd, meta, agent = "[chunkd]\ndevice = ['d']\n", "[meta]\ndir = 'm'\n", "[agent]\n"
	for text, want := range map[string]string{
		chunkd + "io-engine = 'uring'":                     "io_uring",
		chunkd + "memory = '100M'":                         "for 1 device need 200 MiB",
		chunkd + "memory = '1G'\nread-cache = '1G'":        "--read-cache",
		chunkd + "open-files = 10":                         "open-file limit",
		chunkd + "queue-depth = 5000":                      "queue depth",
		chunkd + "link-speed = '100G'":                     "100Gbit",
		chunkd + "capacity = '1M'":                         "capacity",
		chunkd + "scrub-cycle = '1s'":                      "--scrub-cycle",
		chunkd + "listen = '7410'":                         "missing port",
		chunkd + "listen = '127.0.0.1:65000'":              "--control",
		chunkd + "pprof = '0.0.0.0:0'":                     "loopback",
		"[chunkd]\ndevice = ['d', './d']":                  "twice",
		"cell = 'nowhere'\n" + chunkd:                      "HOST:PORT",
		meta + "rebuild-after = '1s'":                      "--rebuild-after",
		meta + "shard-length = '5M'":                       "power of two",
		meta + "listen = '127.0.0.1:0'\npeers = 'a:1,a:1'": "twice",
		meta + "listen = '127.0.0.1:99999'":                "port",
		agent + "buffer-dir = 'b'":                         "--buffer-size",
		agent + "cache-dir = 'c'\ncache-size = '1K'":       "--cache-size",
		agent + "allow-user = ['no such user']":            "no such user",
		agent + "map-user = ['0=A B']":                     "USER=TENANT",
		"[dev]\nchunkds = 1":                               "--chunkds",
	} {
		file := writeConfig(t, text)
		daemon := []string{regexp.MustCompile(`\[(\w+)]`).FindStringSubmatch(text)[1], "serve"}
		if daemon[0] == "dev" {
			daemon = daemon[:1]
		}
		if _, bad, code := run("config", "check", "--config", file); code != cli.ExitFailed || !strings.Contains(bad, want) || !strings.Contains(bad, file) {
			t.Errorf("check of %q: exit %d, %s", text, code, bad)
		} else if _, bad, code := run(append(daemon, "--config", file)...); code == 0 || !strings.Contains(bad, want) {
			t.Errorf("%s with %q: exit %d, %s", daemon, text, code, bad)
		}
	}
	for text, want := range map[string]string{chunkd + "listen = ':7410'": "wildcard", meta + "listen = ':7400'": "--advertise",
		agent + "socket = '@a'": "--socket", agent + "metrics = '9420'": "HOST:PORT", "tenant = 'A'": "tenant",
		"[chunkd]\ndevice = ['.']\nmemory = '199M'": "for 1 device need"} {
		if _, bad, code := run("config", "check", "--config", writeConfig(t, text)); code != cli.ExitFailed || !strings.Contains(bad, want) {
			t.Errorf("check of %q: exit %d, %s", text, code, bad)
		}
	}
}

func TestCheckAcceptsWithWarnings(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, want := range map[string]string{
		"[chunkd]\ndevice = ['d']\nmemory = '1PiB'\nio-engine = 'Threads'":                         "exceeds what the machine",
		"[meta]\ndir = 'm'\nlisten = 'd:1'\npeers = 'a:1,b:1,c:1'":                                 "not among its peers",
		"[meta]\ndir = 'm'\nlisten = 'a:1'\npeers = 'a:1,b:1,c:1'":                                 "",
		"[meta]\ndir = 'm'\nlisten = ':1'\nadvertise = 'a:1'\npeers = 'a:1'":                       "",
		"[chunkd]\nmemory = '200MiB'":                                                              "setting=device",
		"[meta]\ndir = 'm'\nlisten = '10.0.0.1:7400'\n[agent]\ncache-dir = 'c'\ncache-size = '1G'": "",
	} {
		if _, bad, code := run("config", "check", "--config", writeConfig(t, text)); code != 0 || !strings.Contains(bad, want) || want == "" && bad != "" {
			t.Errorf("%q: exit %d, %s", text, code, bad)
		}
	}
	if files, _ := filepath.Glob("*"); len(files) > 0 {
		t.Errorf("the check created %q", files)
	}
}

func TestAnUnknownEngineIsWrongUsage(t *testing.T) {
	dir := t.TempDir()
	_, bad, code := run("chunkd", "serve", "--device", dir, "--listen", "127.0.0.1:0", "--io-engine", "uring")
	if files, _ := os.ReadDir(dir); code != cli.ExitUsage || !strings.Contains(bad, "io_uring") || len(files) > 0 {
		t.Errorf("exit %d, %s, and the device has %v", code, bad, files)
	}
}

func TestMaintenanceSettingsComeFromTheConfigurationFile(t *testing.T) {
	file := writeConfig(t, "[chunkd]\nscrub-cycle = \"48h\"\n[meta]\nrebuild-after = \"30m\"\n")
	s := showConfig(t, "--config", file)
	for key, want := range map[string]string{"chunkd.scrub-cycle": "48h0m0s", "meta.rebuild-after": "30m0s"} {
		if got := s.Settings[key]; got != (cli.Setting{Value: want, From: file}) {
			t.Errorf("%s: got %+v, want %s", key, got, want)
		}
	}
	if _, bad, code := run("meta", "serve", "--dir", t.TempDir(), "--listen", "127.0.0.1:0", "--rebuild-after", "1s"); code == 0 || !strings.Contains(bad, "--rebuild-after") {
		t.Errorf("rebuilds after a second: exit %d: %s", code, bad)
	}
}
