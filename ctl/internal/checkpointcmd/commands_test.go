package checkpointcmd

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/internal/cli"
	"strake/ctl/internal/devcell"
)

// startCell returns the address of a cell in which run1 has saved steps 1 to 4.
func startCell(t *testing.T) string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	servers, err := devcell.Start(t.Context(), devcell.Options{Dir: t.TempDir(), ReserveBytes: 4096, Chunkds: 2, Listen: "127.0.0.1:0"}, slog.New(slog.DiscardHandler), t.Logf)
	check(err)
	t.Cleanup(func() { check(servers.Stop()) })
	cell, err := client.Dial(t.Context(), client.Config{Addresses: servers.Address})
	check(err)
	defer cell.Close()
	for step := range int64(4) {
		save, err := checkpoint.Begin(t.Context(), cell, "run1", step+1)
		check(err)
		_, err = save.Commit(t.Context(), []int64{0}, nil)
		check(err)
	}
	return servers.Address
}

func TestListAndRemove(t *testing.T) {
	address := startCell(t)
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}}
	for _, step := range []struct {
		args string
		exit int
		want string
	}{
		{"ls", 0, "run1  4"},
		{"ls run1 -o json", 0, `"step": 1`},
		{"ls other -o json", 0, "[]"},
		{"ls a b", 2, "argument"},
		{"ls run1/", 1, "leave out the final slash"},
		{"ls Run1", 1, "not the name of a run"},
		{"rm run1 --step 0010 --yes", 1, "no checkpoint of step 10"},
		{"rm run1", 1, "steps [1 2 3 4]"},
		{"rm run1 --keep 3", 1, "steps [1]"},
		{"rm run1 --step 2", 1, "steps [2]"},
		{"rm run1 --step 2 --keep 1 --yes", 2, "not both"},
		{"rm run1 --step -1 --yes", 2, "0 or more"},
		{"rm run1 --keep 0 --yes", 2, "1 or more"},
		{"rm run1 --step 0 --yes", 1, "no checkpoint of step 0"},
		{"rm run1 --step 2 --yes", 0, "removed run1 step 2\n"},
		{"rm run1 --keep 1 --yes", 0, "removed run1 step 1\nremoved run1 step 3\n"},
		{"rm run1 --yes", 0, "removed run1 step 4\n"},
		{"rm run1 --yes -o json", 1, "not-found"},
	} {
		var out bytes.Buffer
		exit := program.Main(strings.Fields("checkpoint "+step.args+" --cell "+address), &out, &out)
		if exit != step.exit || !strings.Contains(out.String(), step.want) {
			t.Fatalf("%s: exit %d, want %d and %q:\n%s", step.args, exit, step.exit, step.want, &out)
		}
	}
}
