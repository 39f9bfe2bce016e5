package ctl

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/ctl/cli"
)

// verbsOf gives the verbs of a command tree: whatever runs, but nouns, which only
// list what is below them, and what is hidden. Each shell of completion counts
// for one verb.
func verbsOf(c *cobra.Command, path string) map[string]*cobra.Command {
	out := map[string]*cobra.Command{}
	for _, sub := range c.Commands() {
		name := strings.TrimSpace(path + " " + sub.Name())
		switch {
		case sub.Hidden:
			continue
		case sub.Name() == "completion":
			out[name] = sub
			continue
		case sub.Annotations[cli.NounAnnotation] == "":
			out[name] = sub
		}
		maps.Copy(out, verbsOf(sub, name))
	}
	return out
}

func TestTableOfVerbsIsTheCommandTree(t *testing.T) {
	tree := verbsOf(Tree(), "")
	for _, v := range verbs {
		if tree[v] == nil {
			t.Errorf("%q is in the table and not in the command", v)
		}
	}
	for v := range tree {
		if !slices.Contains(verbs, v) {
			t.Errorf("%q is in the command and not in the table", v)
		}
	}
}

// TestFlagsNameTheirValuesByType: help takes what stands in backticks for the name of
// the flag's value.
func TestFlagsNameTheirValuesByType(t *testing.T) {
	root := Tree()
	tree := verbsOf(root, "")
	tree["strake"] = root
	for verb, c := range tree {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if strings.Contains(f.Usage, "`") {
				t.Errorf("%s --%s: backticks in %q", verb, f.Name, f.Usage)
			}
		})
	}
}

// TestHintsNameVerbsThatAreThere looks for every command that the source tells
// people to run, in hints and in comments.
func TestHintsNameVerbsThatAreThere(t *testing.T) {
	told := regexp.MustCompile("`strake ([a-z]+(?: [a-z]+)?)[^`\n]*`")
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		src, err := os.ReadFile(path)
		for _, m := range told.FindAllSubmatch(src, -1) {
			verb, rest, bad := Tree().Find(strings.Fields(string(m[1])))
			if bad != nil || !verb.HasParent() || verb.Annotations[cli.NounAnnotation] != "" && len(rest) > 0 {
				t.Errorf("%s names %q, which is no verb", path, m[0])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEveryVerbHasWordsAndAnExample(t *testing.T) {
	for name, c := range verbsOf(Tree(), "") {
		if c.Short == "" || c.Example == "" {
			t.Errorf("%s: short text %q, example %q", name, c.Short, c.Example)
		}
		if !strings.HasPrefix(strings.TrimSpace(c.Example), "strake ") && !strings.Contains(c.Example, "| strake ") {
			t.Errorf("%s: the example does not call strake: %q", name, c.Example)
		}
	}
}

func TestEveryVerbHelpsItself(t *testing.T) {
	for name := range verbsOf(Tree(), "") {
		out, bad, code := run(append(strings.Fields(name), "--help")...)
		if code != 0 || bad != "" || !strings.Contains(out, "Examples:") {
			t.Errorf("%s --help: exit %d, stderr %q, stdout %q", name, code, bad, out)
		}
	}
}

// TestExamplesParse runs each example's command lines up to the point where they
// would begin. An example may show another verb too, beside its own.
func TestExamplesParse(t *testing.T) {
	for name, c := range verbsOf(Tree(), "") {
		own := name == "completion"
		for line := range strings.Lines(c.Example) {
			_, line, _ = strings.Cut(line, "strake ")
			line, _, _ = strings.Cut(line, "|")
			line, _, _ = strings.Cut(line, ">")
			root := Tree()
			verb, rest, err := root.Find(strings.Fields(line))
			if err != nil {
				t.Errorf("%s: %q: %v", name, line, err)
				continue
			}
			own = own || verb.CommandPath() == c.CommandPath()
			if err := verb.ParseFlags(rest); err != nil {
				t.Errorf("%s: %q: %v", name, line, err)
				continue
			}
			if err := verb.ValidateArgs(verb.Flags().Args()); err != nil {
				t.Errorf("%s: %q: %v", name, line, err)
			}
			if err := verb.ValidateRequiredFlags(); err != nil {
				t.Errorf("%s: %q: %v", name, line, err)
			}
		}
		if !own {
			t.Errorf("%s: the example shows other verbs alone: %q", name, c.Example)
		}
	}
}

func TestWrongUsageExits2(t *testing.T) {
	cases := [][]string{
		{"frobnicate"}, {"volume", "frobnicate"}, {"status", "--frobnicate"}, {"status", "extra"}, {"status", "-o", "xml"},
		{"volume", "create"}, {"volume", "create", "x"}, {"volume", "create", "x", "--size", "3XB"},
		{"volume", "create", "x", "--size", "-1"}, {"volume", "create", "x", "--size", "1GiB", "--k", "two"},
		{"volume", "create", "x", "--size", "1GiB", "--k", "5"}, {"volume", "create", "x", "--size", "1GiB", "--m", "1"},
		{"volume", "import", "x"}, {"volume", "export", "x"}, {"meta", "serve"}, {"chunkd", "serve"}, {"dev", "--chunkds", "1"},
		{"reserve", "create", "j"}, {"reserve", "create", "j", "--bandwidth", "0"}, {"reserve", "create", "j", "--iops", "-5"},
		{"reserve", "create", "j", "--iops", "5", "--ttl", "-1s"}, {"reserve", "create", "j", "--iops", "5", "--ttl", "0"},
		{"reserve", "create", "j", "--iops", "5", "--ttl", "9000h"}, {"reserve", "renew", "j", "--ttl", "1us"},
	}
	for _, args := range cases {
		out, bad, code := run(args...)
		if code != cli.ExitUsage || out != "" || !strings.HasPrefix(bad, "strake: ") || !strings.Contains(bad, "  try: ") {
			t.Errorf("%q: exit %d, stdout %q, stderr %q", args, code, out, bad)
		}
	}
}

func TestErrorsAsJSONHaveTheirShape(t *testing.T) {
	for _, args := range [][]string{
		{"-o", "json", "frobnicate"},
		{"status", "--frobnicate", "-o", "json"},
		{"volume", "create", "x", "-o=json"},
		{"volume", "create", "X", "--size", "1GiB", "--output", "json"},
	} {
		out, bad, code := run(args...)
		var f map[string]map[string]string
		d := json.NewDecoder(strings.NewReader(bad))
		d.DisallowUnknownFields()
		if err := d.Decode(&f); err != nil || code == 0 || out != "" || strings.Count(bad, "\n") != 1 {
			t.Errorf("%q: exit %d, stdout %q, stderr %q: %v", args, code, out, bad, err)
			continue
		}
		e := f["error"]
		if len(f) != 1 || len(e) != 3 || e["kind"] != "invalid-argument" || e["message"] == "" || e["hint"] == "" {
			t.Errorf("%q: got %v", args, f)
		}
	}
}

// verbs is the table of every verb of the command, in the words of its noun and
// verb. An issue that adds a verb registers it under its line here; a test
// compares the table with the command tree.
var verbs = []string{
	"dev", "meta serve", "meta add", "meta rm", "chunkd serve",
	"status", "health", "cell ls", "cell show", "cell set", "cell releases", "cell finalize", "server ls", "server drain", "server undrain", "server rm", "server calibrate",
	"device replace", "rebuild status", "rebalance start", "rebalance status", "rebalance stop", "rebalance pause", "rebalance resume", "scrub start", "scrub status",
	"fs create", "fs ls", "fs show", "fs usage", "fs locks", "fs set", "fs upgrade", "fs rm", "fs check", "fs repair",
	"fs quota set", "fs quota ls", "fs quota rm",
	"volume create", "volume ls", "volume show", "volume set", "volume resize", "volume rm", "volume undelete",
	"volume import", "volume export", "volume clone", "volume flatten", "volume move",
	"dataset import", "dataset ls", "dataset show", "dataset cat", "dataset diff", "dataset verify", "dataset rm", "mount", "remount",
	"class ls", "class show", "class set", "class add", "class rm",
	"reserve create", "reserve ls", "reserve show", "reserve renew", "reserve rm",
	"archive create", "archive ls", "archive verify", "archive restore", "archive cat", "archive rm", "archive expire", "archive keygen", "stage", "policy set", "policy ls", "policy rm",
	"standby create", "standby ls", "standby promote", "standby rm",
	"ca init", "ca issue", "ca renew", "ca show", "ca token", "ca revoke", "ca revoked", "ca rotate", "login", "server join",
	"checkpoint ls", "checkpoint rm", "checkpoint hold", "checkpoint release", "checkpoint export", "checkpoint undelete",
	"access ls", "access rm", "login ls", "login use", "login rm",
	"device ls", "device drain", "device undrain", "server maintenance", "server ok-to-stop", "scrub stop", "volume rename", "tag show", "meta ls",
	"top", "slo", "explain class", "console",
	"bench", "bench cluster", "bench report", "bench interference", "bench rebuild", "bench train", "bench checkpoint", "bench kv", "bench replay", "profile", "plan",
	"events", "explain volume", "volume recover", "meta backup", "meta restore", "meta recover",
	"snapshot create", "snapshot ls", "snapshot show", "snapshot rm", "snapshot rollback", "snapshot diff",
	"tag create", "tag ls", "tag rm", "tag hold", "tag release", "tag verify",
	"tag share", "tag unshare", "tag shares", "tenant create", "tenant ls", "tenant show", "tenant set", "tenant rm", "audit",
	"nvme serve", "nvme cleanup",
	"doctor", "support bundle",
	"csi serve", "csi launcher",
	"slurm check", "slurm stage-in", "slurm pre-run", "slurm teardown", "slurm sync", "slurm prolog", "slurm epilog",
	"attach", "attach ls", "detach", "nbd serve",
	"agent serve", "agent start", "prefetch", "cache show", "cache unpin",
	"config show", "config check", "version", "completion",
}
