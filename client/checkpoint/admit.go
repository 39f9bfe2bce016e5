package checkpoint

import (
	"sync"

	"strake/client"
)

// loadedRuns has a loadedRun for each run from which this process has opened a checkpoint.
var loadedRuns sync.Map

type loadedRun struct{ cell, run string }

// admit refuses a save at or below a step that another process has saved, because loads would then get it
// in place of that step. A caller that has loaded from the run goes back on purpose.
func (o BeginOptions) admit(cell *client.Cell, r run, saves []*storedSave, step int64) error {
	_, hasLoaded := loadedRuns.Load(loadedRun{cell.ID(), r.String()})
	if o.Overwrite || o.Place != (Place{}) || hasLoaded && o.By.Process == "" {
		return nil
	}
	own := map[string]bool{o.By.origin(cell).process: true}
	for _, process := range o.Peers {
		own[shortHash(process)] = true
	}
	if s := findListed(saves, step); s != nil && own[s.process] {
		return nil
	}
	other := find(saves, func(s *storedSave) bool { return s.listed && s.step >= step && !own[s.process] })
	if other == nil {
		return nil
	}
	return client.NewError(client.ErrExists, "", "other processes have saved step %d of the run, and these ones have not loaded from it", other.step).
		WithHint("to resume, load a checkpoint first; for a new job, choose another run; to start this run again, pass overwrite=True (in Go, BeginOptions.Overwrite)")
}
