package space

import (
	"testing"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

func TestSettingsOutlastARemovalButNotAPurge(t *testing.T) {
	var b table.Batch
	VolumeSettings.Put(&b, Key(&state.Volume{ID: 1}), Settings{Tenant: "acme", Name: "v", Reserved: true})
	rows, needs, _ := b.Changes()
	s, g := state.New(), &Governor{store: &consensus.Store{Runtime: task.Real}}
	for i, step := range []struct {
		cmd   state.Command
		swept int
	}{
		{state.FormCell{Cell: 1}, 0},
		{state.RegisterServer{UUID: layout.UUID{1}, DataAddress: "a:1", ControlAddress: "a:2", Devices: []state.DeviceReport{
			{UUID: layout.UUID{2}, Total: 1 << 30, Incarnation: 1}, {UUID: layout.UUID{3}, Total: 1 << 30, Incarnation: 1}}}, 0},
		{state.CreateVolume{ID: 1, Tenant: "acme", Name: "v", SizeBytes: 4096}, 0},
		{state.UpdateTables{Rows: rows, Needs: needs}, 0},
		{state.RemoveVolume{ID: 2, Volume: state.VolumeRef{ID: 1}}, 0},
		{state.CreateVolume{ID: 3, Tenant: "acme", Name: "v", SizeBytes: 4096}, 0},
		{state.PurgeVolume{Volume: 1}, 1},
	} {
		if r := s.Apply(uint64(i+1), step.cmd); r.Err != nil {
			t.Fatal(r.Err)
		}
		if swept := g.sweep(s.View(), new(table.Batch)); swept != step.swept {
			t.Errorf("after %T: swept %d records, want %d", step.cmd, swept, step.swept)
		}
	}
}
