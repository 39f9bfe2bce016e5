package exportcmd

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
)

// The refusals come before the kernel or the cell is touched.
func TestNVMeServeRefusesBadOptions(t *testing.T) {
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}}
	empty := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"", cli.ExitUsage, "at least one volume"},
		{"v --transport fc", cli.ExitUsage, "use tcp or rdma"},
		{"v --transport rdma", cli.ExitUsage, "loopback"},
		{"v --driver loop", cli.ExitUsage, "use ublk or nbd"},
		{"v --multipath-id 16", cli.ExitUsage, "from 1 to 15"},
		{"v --listen 127.0.0.1:0", cli.ExitUsage, "port"},
		{"v --allow-host node1", cli.ExitUsage, "show-hostnqn"},
		{"v --listen 0.0.0.0", cli.ExitFailed, network.InsecureFlag},
		{"v --listen 0.0.0.0 --allow-host nqn.2026-01.org.example:a", cli.ExitFailed, network.InsecureFlag},
		{"v --credentials " + identitytest.New(t, nil).Dir(identity.Admin, "gateway"), cli.ExitFailed, "any user of this machine"},
		{"v --hosts-file " + empty, cli.ExitFailed, "lists no host"},
		{"v --hosts-file " + empty + ".missing", cli.ExitFailed, "no such file"},
	} {
		var stderr strings.Builder
		code := program.Main(append([]string{"nvme", "serve", "--cell", filepath.Join(t.TempDir(), "unused")}, strings.Fields(c.args)...), io.Discard, &stderr)
		if code != c.code || !strings.Contains(stderr.String(), c.want) {
			t.Errorf("%s: exit %d with %q, want %d with %q", c.args, code, &stderr, c.code, c.want)
		}
	}
}

func TestAnInvalidLineOfTheHostsFileKeepsNoOtherHostOut(t *testing.T) {
	file := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(file, []byte("# hosts\nnqn.2026-01.org.example:a bad-secret\nnqn.2026-01.org.example:b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	hosts, err := readHostsFile(file, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil || len(hosts) != 1 || hosts[0].NQN != "nqn.2026-01.org.example:b" {
		t.Errorf("got %v, %v; want only host b", hosts, err)
	}
	if !strings.Contains(log.String(), "line 2") || strings.Contains(log.String(), "bad-secret") {
		t.Errorf("the log is %q; want the line's number, and not its secret", &log)
	}
}
