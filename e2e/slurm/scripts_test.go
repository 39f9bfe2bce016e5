package slurm

import (
	"fmt"
	"strconv"
	"testing"

	"strake/internal/skiptest"
)

func (s *site) heterogeneous(t *testing.T) {
	const script = `%s#SBATCH --nodelist=n1
#SBATCH hetjob
%s#SBATCH --nodelist=n2
srun --het-group=0,1 sh -ec 'touch $STRAKE_SCRATCH/x; echo $SLURMD_NODENAME has $(cat $STRAKE_DATASET/name)'
echo alone: $(srun --het-group=1 cat $STRAKE_DATASET/name)` + pause
	var jobs []job
	for _, directives := range [][2]string{{everything, ""}, {everything, everything}, {"", everything}} {
		jobs = append(jobs, s.submit(t, "alice", fmt.Sprintf(script, directives[0], directives[1])))
	}
	for _, j := range jobs {
		j.await("n1 has content", "n2 has content", "alone: content", "paused")
		own := "vision/" + j.name()
		j.holds(own, own+".n1", own+".n2")
		j.finish()
	}
	for _, j := range jobs {
		leader, err := strconv.Atoi(j.id)
		check(t, err)
		j.awaitFreed()
		job{s, t, strconv.Itoa(leader + 1)}.awaitFreed()
	}
}

func (s *site) bareOption(t *testing.T) {
	s.submit(t, "alice", "cat $STRAKE_DATASET/name\n", "--bb=dataset=faces@v1").await("COMPLETED", "content of vision/faces@v1")
}

// brokenNode replaces first the configuration and then the program on one node.
func (s *site) brokenNode(t *testing.T) {
	ending := s.submit(t, "alice", everything+pause, "--nodelist=n1")
	ending.await("paused")
	for _, c := range [][2]string{{"/etc/strake/strake.toml", "read configuration"}, {"/usr/local/bin/strake", "Permission denied"}} {
		run(t, s.on("n1", "mount", "--bind", "/etc/hosts", c[0])...)
		plain, user := s.submit(t, "bob", "true\n", "--nodelist=n1"), s.submit(t, "alice", everything+"true\n", "--nodelist=n1")
		ending.finish()
		ending.awaitFreed()
		plain.await("COMPLETED")
		user.await("FAILED", "did not get its storage on n1", c[1])
		s.awaitIdle(t)
		run(t, s.on("n1", "umount", c[0])...)
	}
}

// From Slurm 24.11 on, most tasks of an array have no state directory when the hook runs.
func TestThePathsHookCreatesItsDirectory(t *testing.T) {
	if *strake == "" {
		skiptest.RunBy(t, "test-slurm")
	}
	file := t.TempDir() + "/it's/hash.6/job.6/path"
	run(t, "lua5.1", "-e", fmt.Sprintf(`slurm = {SUCCESS = 0}; dofile("/etc/slurm/burst_buffer.lua"); assert(slurm_bb_paths("6", "", %q))`, file))
	wantText(t, run(t, "cat", file), "STRAKE_SLURM_JOB=6")
}
