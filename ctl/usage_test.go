package ctl

import (
	"encoding/json"
	"runtime/debug"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/ctl/cli"
)

func TestMistakesExit2WithASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"volme ls":                                 "did you mean strake volume?",
		"snap ls v":                                "did you mean strake snapshot?",
		"-o json stauts":                           "did you mean strake status?",
		"list volumes":                             "did you mean strake volume ls?",
		"import v file":                            "did you mean strake dataset import or strake volume import?",
		"volume craete v --size 1G":                "did you mean strake volume create?",
		"volume delte v":                           "did you mean strake volume rm?",
		"volume craete --help":                     "did you mean strake volume create?",
		"bench reprot":                             "did you mean strake bench report?",
		"help volme":                               "did you mean strake volume?",
		"help volume craete":                       "did you mean strake volume create?",
		"completion bsah":                          "did you mean strake completion bash?",
		"fs undelete runs":                         "did you mean strake checkpoint undelete or strake volume undelete?",
		"fs snapshot runs":                         "did you mean strake snapshot?",
		"fs mount runs dir":                        "did you mean strake mount?",
		"backup":                                   "strake archive create",
		"umount dir":                               "fusermount3 -u",
		"unmount dir":                              "fusermount3 -u",
		"completion":                               "needs a command",
		"volume":                                   "needs a command",
		"volume create v --szie 1G":                "did you mean --size?",
		"volume create v -size=1G":                 "did you mean --size?",
		"chunkd serve --scrub_rate 1M":             "did you mean --scrub-rate?",
		"status --json":                            "did you mean -o json?",
		"volume create v --size 10 GiB":            "leave out the space",
		"volume create v --size 10Gb":              "ambiguous",
		"volume create v --size 10G/s":             "unexpected",
		"volume create v --k two":                  "expected a whole number",
		"reserve renew j --ttl 60":                 "no unit",
		"bench --case nothing":                     "no case",
		"bench rebuild --k 0":                      "0+2",
		"bench train --model vgg":                  "unet3d",
		"bench kv --nodes 1":                       "2 to 16",
		"bench kv --objects 8MiB,big":              "--objects",
		"bench checkpoint --ranks 0":               "1 to 256",
		"meta serve --dir d --shard-length 5M":     "power of two",
		"meta serve --dir d --rebuild-after 1s":    "at least 10s",
		"chunkd serve --device d --scrub-cycle 1s": "at least 1m",
		"bench --emulate-device speed=1M":          "unknown key",
	} {
		if out, bad, code := run(strings.Fields(line)...); code != cli.ExitUsage || out != "" || !strings.Contains(bad, want) {
			t.Errorf("%s: exit %d, stdout %q, stderr %q, want %q", line, code, out, bad, want)
		}
	}
}

func TestOnlyAVolumesSizeIsRoundedUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := devTest(t, 2)
		for _, step := range [][2]string{
			{"volume create v --size 1MB", "rounded up from 1000000 to 1003520 bytes"},
			{"volume resize v --size 2mb", "rounded up from 2000000 to 2002944 bytes"},
			{"volume info v -o json", `"size_bytes": 2002944`},
			{"class set training --limit 100.000001MB/s -o json", "100000001"},
		} {
			if out, bad, code := run(append(strings.Fields(step[0]), "--cell", cell)...); code != 0 || !strings.Contains(out, step[1]) {
				t.Errorf("%s: exit %d, stdout %q, stderr %q", step[0], code, out, bad)
			}
		}
		if out, _, _ := run("volume", "export", "v", "-", "--offset", "1kB", "--bytes", "1.001kB", "--cell", cell); len(out) != 1001 {
			t.Errorf("exported %d bytes, want 1001", len(out))
		}
	})
}

func TestAskingForHelpExits0(t *testing.T) {
	for _, line := range []string{"--help", "help", "help volume", "help volume list", "volume --help", "volume -h create", "bench --help", "--version", "__complete vol"} {
		if out, bad, code := run(strings.Fields(line)...); code != 0 || out == "" {
			t.Errorf("%s: exit %d, stdout %q, stderr %q", line, code, out, bad)
		}
	}
}

func TestEveryNounHasTheAliasesOfItsVerbs(t *testing.T) {
	root := Tree()
	for path, verb := range verbsOf(root, "") {
		for _, alias := range map[string][]string{"ls": {"list"}, "rm": {"delete", "remove"}, "show": {"info"}}[verb.Name()] {
			if cli.Child(verb.Parent(), alias) != verb {
				t.Errorf("%s has no alias %s", path, alias)
			}
		}
	}
}

func TestEveryCommandHasAHeadingInHelp(t *testing.T) {
	if out, _, _ := run("--help"); !strings.Contains(out, "\nVolumes:\n") || strings.Contains(out, "Additional Commands") {
		t.Errorf("a command is missing from helpGroups:\n%s", out)
	}
}

func TestEveryFlagAcceptsValuesAsPeopleTypeThem(t *testing.T) {
	cli.EachCommand(Tree(), func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			values := map[string]map[string]string{
				"size":     {"10g": "10GiB", "10 GiB": "10GiB", "1kB": "1000"},
				"duration": {"2d": "48h0m0s", "10 min": "10m0s"},
				"bool":     {"yes": "true", "OFF": "false"},
			}[f.Value.Type()]
			if f.Value.Type() == "size" && (strings.Contains(f.Usage, "per second") || strings.Contains(f.Usage, "a second")) {
				values["100MiB/s"], values["1MB/s"] = "100MiB", "1000000"
			}
			for text, want := range values {
				if err := f.Value.Set(text); err != nil || f.Value.String() != want {
					t.Errorf("%s --%s %q: got %s, %v, want %s", c.CommandPath(), f.Name, text, f.Value, err, want)
				}
			}
		})
	})
}

func TestConfigurationAsPeopleSaveIt(t *testing.T) {
	const text = "# Größe\ncell = [\"a:1\", \"b:2\"]\n[meta]\npeers = [\"a:1\", \"b:2\"]\nrebuild-after = \"2d\"\n" +
		"[chunkd]\ncapacity = 1e12\nscrub-rate = \"100 MiB/s\"\nqos = false\n"
	windows := "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	var little, big []byte
	for _, u := range utf16.Encode([]rune(windows)) {
		little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
	}
	t.Setenv("STRAKE_CELL", "")
	t.Setenv("STRAKE_CHUNKD_REBUILD_RATE", "\"1g/s\"\r")
	t.Setenv("STRAKE_CHUNKD_CALIBRATE", "no")
	for name, saved := range map[string]string{"plain": text, "BOM and CRLF": windows, "CR": strings.ReplaceAll(text, "\n", "\r"), "UTF-16LE": string(little), "UTF-16BE": string(big)} {
		s := showConfig(t, "--config", writeConfig(t, saved))
		for key, want := range map[string]string{"cell": "a:1,b:2", "meta.peers": "a:1,b:2", "meta.rebuild-after": "48h0m0s", "chunkd.capacity": "976562500KiB",
			"chunkd.scrub-rate": "100MiB", "chunkd.qos": "off", "chunkd.rebuild-rate": "1GiB", "chunkd.calibrate": "false"} {
			if got := s.Settings[key].Value; got != want {
				t.Errorf("%s: %s is %q, want %q", name, key, got, want)
			}
		}
	}
	for saved, want := range map[string]string{
		"[chunkd]\nscrub_rate = \"1M\"": "did you mean chunkd.scrub-rate?",
		"cel = \"a:1\"":                 "did you mean cell?",
		"[chunkd]\ncapacity = 10G":      "quotes",
		"[chunkd]\ncapacity = [1, 2]":   "chunkd.capacity",
	} {
		if _, bad, code := run("config", "check", "--config", writeConfig(t, saved)); code != cli.ExitFailed || !strings.Contains(bad, want) {
			t.Errorf("%q: exit %d, %s", saved, code, bad)
		}
	}
}

func TestVersionNamesTheCommit(t *testing.T) {
	for want, info := range map[string]*debug.BuildInfo{
		"abc":          {Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "abc"}}},
		"0123456789ab": {Main: debug.Module{Version: "v0.0.0-20260101120000-0123456789ab"}},
		"ba9876543210": {Main: debug.Module{Version: "v0.0.0", Replace: &debug.Module{Version: "v1.0.1-0.20260101120000-ba9876543210"}}},
		"":             {Main: debug.Module{Version: "(devel)"}},
	} {
		if got := recordedCommit(info); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	defer func(was string) { Commit = was }(Commit)
	Commit = "set-by-make"
	out, _, _ := run("version", "-o", "json")
	var v build
	if err := json.Unmarshal([]byte(out), &v); err != nil || v.Commit != Commit {
		t.Errorf("%v: %s", err, out)
	}
}
