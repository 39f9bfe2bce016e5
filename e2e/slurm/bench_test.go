package slurm

import (
	"strings"
	"testing"
)

// benchmark runs as a user who has only the certificate that the node's agent provides.
func (s *site) benchmark(t *testing.T) {
	j := s.submit(t, "alice", `#SBATCH --nodes=2
strake bench cluster || echo "without srun: $?"
srun strake bench cluster --case hotstart,seqwrite-4m --size 16MiB --seconds 0.2 || echo failed
`)
	j.await("COMPLETED")
	out := j.output()
	wantText(t, out, "without srun: 2", "2 on 1 host", "3 chunk servers", "not shown to a tenant")
	if strings.Count(out, "SLOWEST NODE") != 1 || strings.Contains(out, "failed") {
		t.Errorf("want one report and no failure:\n%s", out)
	}
	if volumes := s.admin(t, "volume", "ls"); strings.Contains(volumes, "strake-bench") {
		t.Errorf("volumes are left:\n%s", volumes)
	}
}
