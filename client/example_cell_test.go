package client_test

import (
	"context"
	"log"
	"slices"
	"sync"

	"strake/client"
	"strake/e2e/inprocess"
)

// startCell starts a cell of three chunk servers in this process. Outside the
// examples, `strake dev` starts one at 127.0.0.1:7400.
func startCell() (address string, stop func()) {
	var run exampleRun
	cell := inprocess.Start(&run, inprocess.Options{Chunkds: 3})
	return cell.Address, run.stop
}

// cellWithVolume connects to a new cell that has an empty 1 GiB volume, "train".
func cellWithVolume() (cell *client.Cell, stop func()) {
	var run exampleRun
	cell = inprocess.Start(&run, inprocess.Options{Chunkds: 3}).Dial()
	if _, err := cell.CreateVolume(context.Background(), "train", client.VolumeOptions{Size: 1 << 30}); err != nil {
		log.Panic(err)
	}
	return cell, run.stop
}

// writeText writes text at the start of a volume.
func writeText(cell *client.Cell, name, text string) {
	vol, err := cell.Open(context.Background(), name, client.OpenOptions{Write: true})
	if err == nil {
		_, err = vol.WriteAt([]byte(text), 0)
	}
	if err == nil {
		err = vol.Close()
	}
	if err != nil {
		log.Panic(err)
	}
}

// readText returns the first n bytes of a volume or snapshot.
func readText(cell *client.Cell, name string, n int) string {
	vol, err := cell.Open(context.Background(), name, client.OpenOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	p := make([]byte, n)
	if _, err := vol.ReadAt(p, 0); err != nil {
		log.Panic(err)
	}
	return string(p)
}

// exampleRun takes the place of the *testing.T that an example lacks.
type exampleRun struct {
	mu       sync.Mutex // servers start concurrently
	cleanups []func()
}

func (r *exampleRun) Helper()                           {}
func (r *exampleRun) Failed() bool                      { return false }
func (r *exampleRun) Logf(format string, args ...any)   { log.Printf(format, args...) }
func (r *exampleRun) Errorf(format string, args ...any) { log.Panicf(format, args...) }
func (r *exampleRun) Fatalf(format string, args ...any) { log.Panicf(format, args...) }

func (r *exampleRun) Cleanup(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cleanups = append(r.cleanups, f)
}

func (r *exampleRun) stop() {
	for _, f := range slices.Backward(r.cleanups) {
		f()
	}
}
