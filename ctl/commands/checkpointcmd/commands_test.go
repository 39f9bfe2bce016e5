package checkpointcmd

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/cli"
	"strake/ctl/devcell"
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

// step is a command line, and what it should give.
type step struct {
	args string
	exit int
	want string
}

func TestHoldExportAndUndelete(t *testing.T) {
	address := startCell(t)
	run(t, address, []step{
		{"release run1", 1, "no checkpoint is held"},
		{"hold run1 --step 9", 1, "no checkpoint of step 9"},
		{"hold run1 --step -1", 2, "0 or more"},
		{"hold run1", 0, "held run1 step 4\n"},
		{"hold run1 --step 1 -o json", 0, `"held": true`},
		{"ls run1", 0, "yes"},
		{"release run1", 1, "steps [1 4] are held"},
		{"release run1 --step 4", 0, "released run1 step 4\n"},
		{"rm run1 --keep 2", 1, "steps [2]"},
		{"rm run1 --step 1 --yes", 1, "strake checkpoint release run1 --step 1"},
		{"release run1", 0, "released run1 step 1\n"},
		{"export run1 " + t.TempDir(), 1, "not a PyTorch checkpoint"},
		{"export run1 s3://bucket", 2, "not a local directory"},
		{"undelete run1", 1, "no removed checkpoint"},
	})

	cell, err := client.Dial(t.Context(), client.Config{Addresses: address, Job: "other"})
	if err != nil {
		t.Fatal(err)
	}
	defer cell.Close()
	if _, err := checkpoint.Prune(t.Context(), cell, "run1", 1); err != nil {
		t.Fatal(err)
	}
	run(t, address, []step{
		{"ls --removed", 0, "ckpt.run1.s3."},
		{"rm run1 --removed --step 2", 1, "steps [2] could no longer be undeleted"},
		{"rm run1 --removed --step 2 --yes", 0, "removed run1 step 2\n"},
		{"undelete run1", 0, "undeleted run1 step 1\nundeleted run1 step 3\n"},
		{"ls run1 --removed -o json", 0, "[]"},
		{"rm run1", 1, "steps [1 3 4]"},
	})
}

func TestListAndRemove(t *testing.T) {
	run(t, startCell(t), []step{
		{"ls", 0, "run1  4"},
		{"ls run1 -o json", 0, `"step": 1`},
		{"ls other -o json", 0, "[]"},
		{"ls a b", 2, "argument"},
		{"ls run1/", 1, "leave out the final slash"},
		{"ls Run1", 1, "not the name of a run; a valid name is run1"},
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
	})
}

func run(t *testing.T, address string, steps []step) {
	t.Helper()
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}}
	for _, step := range steps {
		var out bytes.Buffer
		exit := program.Main(strings.Fields("checkpoint "+step.args+" --cell "+address), &out, &out)
		if exit != step.exit || !strings.Contains(out.String(), step.want) {
			t.Fatalf("%s: exit %d, want %d and %q:\n%s", step.args, exit, step.exit, step.want, &out)
		}
	}
}
