package rendezvous

import (
	"errors"
	"strings"
	"testing"

	"strake/internal/errs"
)

func placeIn(environment string) (Place, error) {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(environment) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return FindPlace(func(name string) string { return values[name] })
}

func TestTheInnermostLauncherDecidesThePlace(t *testing.T) {
	const script = "SLURM_JOB_ID=7 SLURM_PROCID=0 SLURM_NTASKS=8 "
	const step = script + "SLURM_PROCID=1 SLURM_STEP_ID=3 SLURM_STEP_NUM_TASKS=2 "
	for environment, want := range map[string]Place{
		"":     {},
		script: {},
		step:   {"Slurm", 1, 2, "7.3"},
		step + "OMPI_COMM_WORLD_RANK=5 OMPI_COMM_WORLD_SIZE=8 PMIX_NAMESPACE=x": {"Open MPI", 5, 8, "x"},
		step + "PMI_RANK=5 PMI_SIZE=8":                                          {"PMI", 5, 8, "7"},
		"JOB_COMPLETION_INDEX=4":                                                {"Kubernetes", 4, 0, ""},
	} {
		if got, err := placeIn(environment); got != want || err != nil {
			t.Errorf("%s: got %+v and %v, want %+v", environment, got, err, want)
		}
	}
	if _, err := placeIn("PMI_RANK=0 PMI_SIZE=many"); !errors.Is(err, errs.InvalidArgument) {
		t.Errorf("a size that is no number: %v", err)
	}
}
