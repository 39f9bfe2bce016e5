package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"strake/client"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/ctl/bench/workload"
	"strake/internal/errs"
	"strake/internal/layout"
)

// killWriter starts a process that writes to a new volume, and kills it. It then opens the volume as soon as
// it can, writes one block durably, and compares the volume with what the dead writer had logged as flushed.
func (b *bench) killWriter(ctx context.Context, g *report.Gap, i int) error {
	j := worker.Job{Cell: b.target.address, Volume: fmt.Sprintf("%s-killed-%d", b.volumeName(), i), Size: (worker.NotedBlocks + 1) * layout.BlockSize, Seed: b.Seed + uint64(i)}
	if err := b.create(ctx, j.Volume, j.Size); err != nil {
		return err
	}
	logPath := filepath.Join(b.target.dir, j.Volume+".notes")
	killed, err := b.writeUntilKilled(ctx, j, logPath)
	if err != nil {
		return err
	}
	v, err := b.takeOver(ctx, j.Volume)
	if err != nil {
		return err
	}
	if _, err = v.WriteAtContext(ctx, make([]byte, layout.BlockSize), worker.NotedBlocks*layout.BlockSize); err == nil {
		err = v.Flush(ctx)
	}
	g.Backs = append(g.Backs, report.Rounded(1000*time.Since(killed).Seconds()))
	if err == nil {
		err = verifyAgainstLog(v, j, logPath)
	}
	if closeErr := v.CloseContext(ctx); err == nil {
		err = closeErr
	}
	return err
}

// writeUntilKilled lets a worker write briefly, kills it, and returns the time of the kill.
func (b *bench) writeUntilKilled(ctx context.Context, j worker.Job, logPath string) (killed time.Time, err error) {
	h, err := b.launcher.Start()
	if err != nil {
		return killed, err
	}
	defer h.Stop()
	ended := make(chan error, 1)
	go func() {
		_, err := h.Do(ctx, worker.Request{Do: worker.DoNote, Job: &j, Notes: logPath})
		ended <- err
	}()
	for killAfter := time.Now().Add(time.Duration(b.Seconds * float64(time.Second))); ; {
		if _, flushed := progress(logPath); flushed >= worker.NotedLeast && time.Now().After(killAfter) {
			killed = time.Now()
			_ = h.Cmd.Process.Kill()
			<-ended
			return killed, nil
		}
		select {
		case err := <-ended:
			return killed, errs.Wrap(err, "write until killed")
		case <-time.After(gapPoll):
		}
	}
}

// takeOver opens a volume for writing once the dead writer's session is over.
func (b *bench) takeOver(ctx context.Context, name string) (*client.Volume, error) {
	for {
		v, err := b.target.cell.Open(ctx, name, client.OpenOptions{Write: true})
		if errs.KindOf(err) != errs.LeaseHeld {
			return v, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(gapPoll):
		}
	}
}

func progress(logPath string) (began, flushed uint64) {
	text, _ := os.ReadFile(logPath) // a missing file means no progress yet
	return workload.Progress(string(text))
}

// verifyAgainstLog checks that the volume contains every flushed write, and no data that was never written.
func verifyAgainstLog(v *client.Volume, j worker.Job, logPath string) error {
	began, flushed := progress(logPath)
	err := workload.NewHistory(j.Volume, worker.NotedBlocks).Crashed(v, worker.NotedPlan(j), flushed, began)
	return errs.As(err, errs.Corrupt, "look for what the dead writer had flushed")
}
