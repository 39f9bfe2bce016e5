package filestress

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

const (
	// workerVariable marks a process that Run has started.
	workerVariable = "STRAKE_FILE_STRESS_WORKER"
	// stepsPerRound keeps a round's history short enough for the check of names, and for a person to read.
	stepsPerRound = 30
	// maxReported bounds the faults of one kind in an error.
	maxReported = 20
)

// Options configure Run.
type Options struct {
	// Dirs are paths of one directory, one for each node.
	Dirs []string
	// Processes is the number of processes on each node.
	Processes int
	Seed      uint64
	// Run ends after at least Rounds rounds, and at least Duration.
	Rounds   int
	Duration time.Duration
	// Progress is called after each round with the totals so far. It may be nil.
	Progress func(rounds, calls int)
}

// process is a worker in another process. The workers cannot be goroutines, because a page fault blocks
// the Go runtime that may have to serve it.
type process struct {
	node      int
	cmd       *exec.Cmd
	input     io.Closer
	tasks     *gob.Encoder
	histories *gob.Decoder
}

// WorkIfAsked must be called first by a program that uses Run. In the copies of the program that Run starts, it does
// their work and reports true, and the program must then exit.
func WorkIfAsked() (worked bool) {
	if os.Getenv(workerVariable) == "" {
		return false
	}
	tasks, histories := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	for {
		var t task
		if tasks.Decode(&t) != nil {
			return true
		}
		unpinFiles()
		if histories.Encode(work(t)) != nil {
			return true
		}
	}
}

// Run runs rounds until one breaks a guarantee, which the error describes.
func Run(o Options) error {
	var processes []*process
	for i := range o.Processes * len(o.Dirs) {
		p, err := start(i % len(o.Dirs))
		if err != nil {
			return err
		}
		defer p.stop()
		processes = append(processes, p)
	}
	began, calls := time.Now(), 0
	for round := 0; round < o.Rounds || time.Since(began) < o.Duration; round++ {
		h, err := runRound(o, processes, round)
		if err != nil {
			return err
		}
		if faults := h.check(); len(faults) > 0 {
			return fmt.Errorf("seed %d, round %d:\n%s", o.Seed, round, strings.Join(faults, "\n"))
		}
		calls += h.calls()
		if o.Progress != nil {
			o.Progress(round+1, calls)
		}
	}
	return nil
}

func start(node int) (*process, error) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stderr = append(os.Environ(), workerVariable+"=1"), os.Stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return nil, err
	}
	return &process{node, cmd, input, gob.NewEncoder(input), gob.NewDecoder(output)}, cmd.Start()
}

func (p *process) stop() {
	p.input.Close()
	_ = p.cmd.Wait() // a failure has already ended the round
}

func runRound(o Options, processes []*process, round int) (all history, err error) {
	name := fmt.Sprintf("/stress-%d-%d", o.Seed, round)
	if err := os.Mkdir(o.Dirs[0]+name, 0o755); err != nil {
		return all, err
	}
	for i, p := range processes {
		t := task{Worker: i, Node: p.node, Dir: o.Dirs[p.node] + name, Seed: o.Seed, Round: uint64(round), Steps: stepsPerRound}
		err = errors.Join(err, p.tasks.Encode(t))
	}
	for i, p := range processes {
		var h history
		if ended := p.histories.Decode(&h); ended != nil {
			err = errors.Join(err, fmt.Errorf("process %d has ended: %w", i, ended))
		}
		all.Sessions = append(all.Sessions, h.Sessions...)
		all.Names = append(all.Names, h.Names...)
		all.Faults = append(all.Faults, h.Faults...)
	}
	return all, errors.Join(err, os.RemoveAll(o.Dirs[0]+name))
}

// check returns the first faults of each kind. Those of calls come first, because a failed call can cause the others.
func (h *history) check() (faults []string) {
	for _, kind := range [][]string{h.Faults, checkContent(h.Sessions), checkNames(h.Names)} {
		faults = append(faults, kind[:min(len(kind), maxReported)]...)
	}
	return faults
}

func (h *history) calls() int {
	n := len(h.Names)
	for _, s := range h.Sessions {
		n += len(s.Accesses)
	}
	return n
}
