package slurm

import (
	"os"
	"slices"
	"testing"
)

func TestComponentsShareStorageUntilTheLastEnds(t *testing.T) {
	run(t, func(f *fixture) {
		for id, directives := range map[JobID]string{1: "", 2: "#STRAKE bandwidth=1MiB"} {
			f.queue.jobs[id] = Job{ID: id, Leader: 1, State: running, UID: alice, Directives: directives, Submitted: "today"}
		}
		f.sync()
		f.setState(2, "CANCELLED")
		_, err := f.Teardown(f.Context(), 2, true)
		f.ok(err)
		f.holds("vision/slurm.lab.1")
		if unmountAll(f.TempDir()) == nil { // it may unmount
			f.shareANode()
		}
		f.setState(1, "COMPLETED")
		f.sync()
		f.holds()
	})
}

func (f *fixture) shareANode() {
	n := Node{Site: f.Site, Dir: f.TempDir()}
	for _, order := range [][2]JobID{{1, 2}, {2, 1}} {
		_, err := n.Prolog(f.Context(), order[0])
		f.ok(err)
		f.ok(os.Mkdir(n.path(1, "in-use"), 0o700))
		if p, err := n.Prolog(f.Context(), order[1]); err != nil || !slices.Contains(p.Environment, "STRAKE_JOB=slurm.lab.1") {
			f.Fatalf("got %+v, %v", p, err)
		}
		f.ok(n.Epilog(f.Context(), order[0]))
		f.ok(os.Remove(n.path(order[1], "in-use")))
		f.ok(n.Epilog(f.Context(), order[1]))
		if left, _ := os.ReadDir(n.Dir); len(left) > 0 {
			f.Fatalf("%v remain", left)
		}
	}
}
