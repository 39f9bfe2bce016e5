package examplecell

import (
	"log"
	"os"
	"slices"
	"sync"

	"strake/client"
	"strake/e2e/inprocess"
)

// Start starts a cell of three chunk servers in this process, with its data in memory.
func Start() (address string, stop func()) {
	var run exampleRun
	return inprocess.Start(&run, inprocess.Options{Chunkds: 3}).Address, run.stop
}

// Dial starts such a cell and connects to it.
func Dial() (cell *client.Cell, stop func()) {
	var run exampleRun
	return inprocess.Start(&run, inprocess.Options{Chunkds: 3}).Dial(), run.stop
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
func (r *exampleRun) Fatal(args ...any)                 { log.Panic(args...) }

func (r *exampleRun) TempDir() string {
	dir, err := os.MkdirTemp("", "strake-example-")
	if err != nil {
		log.Panic(err)
	}
	r.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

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
