package tenantcmd

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/ctl/commands/volumecmd"
	"strake/ctl/devcell"
)

func TestTheLifeOfATenant(t *testing.T) {
	servers, err := devcell.Start(t.Context(), devcell.Options{Dir: t.TempDir(), ReserveBytes: 4096, Chunkds: 2, Listen: "127.0.0.1:0"}, slog.New(slog.DiscardHandler), t.Logf)
	if err != nil {
		t.Fatal(err)
	}
	defer servers.Stop()
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands, volumecmd.Commands}}
	for _, step := range []struct {
		args string
		exit int
		want string
	}{
		{"volume create old/v --size 1MiB", 0, "old/v"},
		{"tenant ls", 0, "old"},
		{"tenant create Acme", 2, "tenant name"},
		{"tenant create acme --limit 1KiB", 2, "at least 256 KiB/s"},
		{"tenant create acme --classes nightly", 1, "nightly"},
		{"tenant create acme --quota-bytes 2MiB --limit 1GiB/s --classes inference,training", 0, "inference,training"},
		{"tenant create acme", 1, "already exists"},
		{"volume create acme/v --size 3MiB", 1, "--quota-bytes"},
		{"tenant set acme", 2, "nothing to change"},
		{"tenant set nobody --limit 0", 1, "no tenant nobody"},
		{"tenant set acme --quota-bytes 0 --classes= -o json", 0, `"classes": []`},
		{"tenant show acme", 0, "1 GiB/s"},
		{"volume create acme/v --size 3MiB", 0, "acme/v"},
		{"tag create acme/v@t", 0, "created"},
		{"tag share acme/v@t", 2, "--all"},
		{"tag share acme/v@t old,new", 0, "shared with new, old"},
		{"tag unshare acme/v@t new odl", 1, "not shared with odl"},
		{"tag unshare acme/v@t new", 0, "shared with old"},
		{"tag share acme/v@t --all", 0, "all tenants"},
		{"tag unshare acme/v@t old", 1, "shared with all tenants"},
		{"tag shares", 0, "acme/v@t"},
		{"tenant rm acme", 1, "--yes"},
		{"tenant rm acme --yes", 1, "still has volumes"},
		{"volume rm acme/v --now --yes", 0, ""},
		{"tenant rm acme --yes", 0, "removed"},
		{"tenant show acme", 1, "no tenant acme"},
		{"audit --failed", 0, "no-space"},
		{"audit --most 1 -o json", 0, `"call": "RemoveTenant"`},
		{"audit --after 0 --most 1 -o json", 0, `"id": 1,`},
		{"tenant rm default --yes", 1, "cannot be removed"},
	} {
		var out bytes.Buffer
		exit := program.Main(append(strings.Fields(step.args), "--cell", servers.Address), &out, &out)
		if t.Logf("strake %s\n%s", step.args, &out); exit != step.exit || !strings.Contains(out.String(), step.want) {
			t.Errorf("strake %s: exit %d, want %d and %q", step.args, exit, step.exit, step.want)
		}
	}
}
