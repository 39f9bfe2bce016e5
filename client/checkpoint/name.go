package checkpoint

import (
	"crypto/rand"
	"fmt"
	"strings"

	"strake/client"
	"strake/internal/layout"
)

// Limits of a checkpoint. The first two keep derived volume names within 63 characters.
const (
	MaxStep          = 999_999_999_999_999
	MaxRanks         = 1_000_000
	MaxMetadataBytes = 1 << 30
)

// Class is the QoS class in which checkpoints are written and read.
const Class = "checkpoint"

const (
	publishedSuffix = "@published"
	manifestSuffix  = "@manifest"
	bufferedSuffix  = "@buffered"
	heldSuffix      = "@held"
	dataSuffix      = "@data"
)

// run is the parsed name of a training run.
type run struct {
	layout.VolumeName
	caller string // the tenant that the connection is confined to
}

func parseRun(op, tenant, name string) (run, error) {
	n, err := layout.ParseVolumeNameIn(tenant, name)
	if err != nil {
		hint := "write [tenant/]run, each 1 to 63 of a-z, 0-9 and, after the first, . _ -"
		if strings.HasSuffix(name, "/") {
			hint = "leave out the final slash; a slash separates the tenant from the run"
		}
		valid, _, _ := strings.Cut(layout.SuggestName(name), "@")
		if valid != "" {
			valid = "; a valid name is " + valid
		}
		return run{}, client.NewError(client.ErrInvalidArgument, op, "%q is not the name of a run%s", name, valid).WithHint("%s", hint)
	}
	if n.Snapshot != "" {
		return run{}, client.NewError(client.ErrInvalidArgument, op, "the name of a run has no @").
			WithHint("name the run as [tenant/]run, and give the step separately")
	}
	return run{n, tenant}, nil
}

// prefix is the start of the names of the run's volumes, tenant included.
func (r run) prefix() string {
	return layout.VolumeName{Tenant: r.Tenant, Volume: layout.CheckpointStem(r.Volume)}.In(r.caller)
}

func (r run) newID(step int64) string {
	var nonce [4]byte
	_, _ = rand.Read(nonce[:]) // never fails
	return fmt.Sprintf("%s.s%d.%x", r.prefix(), step, nonce)
}

// volumeName is the parsed name of a volume that belongs to a save.
type volumeName struct {
	id, prefix string
	step       int64
	isRank     bool
}

func parseVolume(name string) (n volumeName, ok bool) {
	v, ok := layout.ParseCheckpointVolume(name)
	return volumeName{id: v.Save, prefix: v.Prefix, step: v.Step, isRank: v.IsRank}, ok
}

func checkID(op, id string) error {
	if n, ok := parseVolume(id); !ok || n.isRank {
		return client.NewError(client.ErrInvalidArgument, op, "%q is not the ID of a save", id)
	}
	return nil
}

func checkStep(op string, step int64) error {
	if step < 0 || step > MaxStep {
		return client.NewError(client.ErrInvalidArgument, op, "step %d is not between 0 and %d", step, int64(MaxStep))
	}
	return nil
}

func rankVolume(id string, rank int) string { return fmt.Sprintf("%s.r%d", id, rank) }
