package sim

import (
	"context"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/e2e/sim/workload"
	"strake/internal/errs"
	"strake/internal/task"
)

// faultReader is a process that opens and refreshes the volumes right after each fault, before the cell has noticed
// the fault. It shares its machine, and so its partitions, with the last client.
type faultReader struct {
	*workload.Client
	faulted []chan struct{} // one for each volume
}

func (s *Sim) startReader(volumes ...string) {
	connect := func(p *des.Process) *simclient.Client { return s.newClient(p, simclient.Options{Owner: "reader"}) }
	r := &faultReader{Client: workload.NewClient(s.Oracle, len(s.clients), s.clients[len(s.clients)-1].Node, connect)}
	s.reader = r
	r.Launch(func(*workload.Script) {
		for _, name := range volumes {
			faulted := make(chan struct{}, 1)
			r.faulted = append(r.faulted, faulted)
			r.Cell.Go(func() { s.readAfterFaults(r.Cell, name, faulted) })
		}
	})
}

func (r *faultReader) wake() {
	for _, faulted := range r.faulted {
		task.Notify(faulted)
	}
}

func (s *Sim) stopReader() {
	if s.reader != nil {
		s.reader.Kill()
		s.reader = nil
	}
}

// readAfterFaults takes turns in opening a volume and in refreshing that handle. Either may fail.
func (s *Sim) readAfterFaults(cell *simclient.Client, name string, faulted chan struct{}) {
	for cell.Wait(context.Background(), faulted) == nil {
		before := s.FlushedNow()
		v, err := cell.OpenReader(name)
		s.Note("open after a fault", uint64(errs.KindOf(err)))
		if err != nil {
			continue
		}
		s.CheckFresh(v, before)

		_ = cell.Wait(context.Background(), faulted) // the context never ends
		before = s.FlushedNow()
		err = v.Refresh()
		s.Note("refresh after a fault", uint64(errs.KindOf(err)))
		if err == nil {
			s.CheckFresh(v, before)
		}
		_ = v.Close() // closing a reader cannot fail
	}
}
