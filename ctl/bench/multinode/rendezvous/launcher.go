package rendezvous

import (
	"strconv"

	"strake/internal/errs"
)

// Place is a process's place in a parallel job.
type Place struct {
	Launcher string // empty if none was found
	Rank     int
	Size     int    // the number of ranks; 0 if the launcher does not state it
	Job      string // tells simultaneous jobs apart; empty if the launcher has no ID
}

// FindPlace reads the variables that launchers set.
func FindPlace(getenv func(string) string) (Place, error) {
	// The innermost launcher comes first: mpirun starts its daemons with srun, and both can run in a pod.
	launchers := []struct{ name, rank, size, job string }{
		{"Open MPI", "OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", getenv("PMIX_NAMESPACE")},
		{"PMI", "PMI_RANK", "PMI_SIZE", getenv("SLURM_JOB_ID")},
		// A batch script has SLURM_PROCID and SLURM_NTASKS too, although it is a single process.
		{"Slurm", "SLURM_PROCID", "SLURM_STEP_NUM_TASKS", getenv("SLURM_JOB_ID") + "." + getenv("SLURM_STEP_ID")},
		{"Kubernetes", "JOB_COMPLETION_INDEX", "", ""},
	}
	for _, l := range launchers {
		if getenv(l.rank) == "" || l.size != "" && getenv(l.size) == "" {
			continue
		}
		p := Place{Launcher: l.name, Job: l.job}
		var err error
		p.Rank, err = number(getenv, l.rank)
		if err == nil && l.size != "" {
			p.Size, err = number(getenv, l.size)
		}
		return p, err
	}
	return Place{}, nil
}

func number(getenv func(string) string, variable string) (int, error) {
	n, err := strconv.Atoi(getenv(variable))
	if err != nil {
		return 0, errs.New(errs.InvalidArgument, "read "+variable, "%q is not a number", getenv(variable))
	}
	return n, nil
}
