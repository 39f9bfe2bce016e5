package inprocess

import (
	"strings"
	"sync"
	"testing"

	"strake/client"
	"strake/internal/layout"
)

func TestCommandsWaitForABackgroundRecovery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		waits := make(chan string, 100)
		c := start(t, Options{Chunkds: 3, Client: client.Config{Waiting: func(w client.Waiting) { waits <- w.Op }}})
		cell, ctx := c.Dial(), t.Context()
		commands := map[string]func(name string) error{
			"write": func(name string) error {
				v, err := cell.Open(ctx, name, client.OpenOptions{Write: true})
				if err != nil {
					return err
				}
				return v.Close()
			},
			"remove":   func(name string) error { return cell.RemoveVolume(ctx, name, true) },
			"shrink":   func(name string) error { _, err := cell.ResizeVolume(ctx, name, 4096, true); return err },
			"snapshot": func(name string) error { _, err := cell.CreateSnapshots(ctx, name+"@new"); return err },
			"rollback": func(name string) error { _, _, err := cell.RollbackVolume(ctx, name+"@old", false); return err },
		}
		job, err := client.Dial(ctx, c.Config(client.Config{Owner: layout.JobOwner("recovery", "host")}))
		if err != nil {
			t.Fatal(err)
		}
		defer job.Close()
		var running sync.WaitGroup
		defer running.Wait()
		for name := range commands {
			create(t, cell, name, mib, 2, 1)
			if _, err := cell.CreateSnapshots(ctx, name+"@old"); err != nil {
				t.Fatal(err)
			}
			open(t, job, name, client.OpenOptions{Write: true})
		}
		for name, run := range commands {
			running.Go(func() {
				if err := run(name); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				waits <- "recover volume " + name
			})
		}
		for seen := map[string]bool{}; len(seen) < len(commands); {
			if name, ok := strings.CutPrefix(<-waits, "recover volume "); ok {
				seen[name] = true
			}
		}
		if err := job.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestDialWaitsOutAnElection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 1, Metas: 3})
		for _, m := range c.Metas[1:] {
			if err := m.Stop(); err != nil {
				t.Fatal(err)
			}
		}
		var restart sync.Once
		cell, err := client.Dial(t.Context(), c.Config(client.Config{Waiting: func(client.Waiting) { restart.Do(c.Metas[1].Start) }}))
		if err != nil {
			t.Fatal(err)
		}
		cell.Close()
	})
}
