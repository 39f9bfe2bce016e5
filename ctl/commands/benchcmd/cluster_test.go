package benchcmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/network/memnet"
)

func TestClusterMistakesAreRefusedBeforeConnecting(t *testing.T) {
	for _, c := range []struct{ environment, args, want string }{
		{"", "cluster --nodes 2", "its own --rank"},
		{"SLURM_PROCID=0 SLURM_NTASKS=4", "cluster", "srun strake bench cluster"},
		{"JOB_COMPLETION_INDEX=0", "cluster", "completions"},
		{"JOB_COMPLETION_INDEX=2", "cluster --nodes 2", "must be 0 to 1"},
		{"PMI_RANK=0 PMI_SIZE=8", "cluster --nodes 2", "has started 8"},
		{"", "cluster --rank 1", "needs --nodes"},
		{"", "cluster --rank 0 --nodes 5000", "1 to 4096"},
		{"", "cluster --nodes 1 --name a.b", "invalid --name"},
		{"", "cluster --nodes 1 --case hotstart,gap-kill", `"gap-kill" matches no case`},
		{"", "cluster --nodes 1 --seconds NaN", "--seconds must"},
		{"", "cluster --nodes 1 --size 17MiB", "--size must"},
		{"PMI_RANK=1 PMI_SIZE=8", "--seconds 0", "measures alone"},
	} {
		t.Run(c.args, func(t *testing.T) {
			for pair := range strings.FieldsSeq("STRAKE_CREDENTIALS=none " + c.environment) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv(name, value)
			}
			var out, bad strings.Builder
			program := cli.Program{Network: memnet.New(), Commands: []func(*cli.App) []*cobra.Command{Commands}}
			code := program.Main(strings.Fields("bench "+c.args), &out, &bad)
			if code != 2 || !strings.Contains(bad.String(), c.want) {
				t.Errorf("exit code %d, want 2 and %q:\n%s", code, c.want, &bad)
			}
		})
	}
}
