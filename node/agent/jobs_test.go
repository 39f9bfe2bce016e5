package agent

import (
	"fmt"
	"testing"
	"time"

	"strake/client"
	wire "strake/proto/agent"
)

// Both jobs open one dataset, whose handle the agent shares only within a job.
func TestAnApplicationsReadsAndStallsCountForItsOwnJob(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("data@v1", sampleFiles())
	for _, job := range []string{"idle", "busy"} {
		n.cell.Eventually("a job is admitted", func() error {
			_, err := n.admin.Reserve(t.Context(), client.Reservation{Job: job, Class: "training", Rate: client.Rate{Bytes: 1}, TTL: time.Hour}, false)
			return err
		})
	}
	dataset := wire.Open{Name: "data@v1", Dataset: true}
	n.connect("idle").open(dataset)
	busy := n.connect("busy")
	h := busy.open(dataset)
	n.must(busy.call("stall", params{"seconds": 1.5}, nil))
	n.cell.Eventually("the cell shows the job's reads and its stall", func() error {
		n.must(busy.do(wire.OpRead, h, span(0, 4096, 0)))
		list, _, err := n.admin.Reservations(t.Context(), "busy")
		n.must(err)
		if r := list[0]; r.Delivered.Bytes == 0 || r.Stall != 1500*time.Millisecond {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}
