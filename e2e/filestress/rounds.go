package filestress

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	// workerVariable marks a process that Run has started.
	workerVariable = "STRAKE_FILE_STRESS_WORKER"
	// maxReported bounds the faults in an error.
	maxReported = 20
)

// Options configure Run.
type Options struct {
	// Dirs has the path of the same directory on each node's mount.
	Dirs []string
	// CachingNames lists the nodes whose mounts cache names.
	CachingNames []int
	// Mounts, if not nil, adds a scene in which a mount is killed or paused, and pauses mounts in another.
	Mounts Mounts
	// Processes is the number of processes on each node.
	Processes int
	Seed      uint64
	// Run ends after at least Rounds rounds, and at least Duration.
	Rounds   int
	Duration time.Duration
	// Only limits the rounds to the scenes whose names contain it.
	Only string
	// Progress is called after each round with the totals so far. It may be nil.
	Progress func(Totals)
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
func Run(o Options) (Totals, error) {
	totals := Totals{excused: excuses{}}
	var processes []*process
	for i := range o.Processes * len(o.Dirs) {
		p, err := start(i % len(o.Dirs))
		if err != nil {
			return totals, err
		}
		defer p.stop()
		processes = append(processes, p)
	}
	began, kills := time.Now(), lastKills{}
	for round := 0; round < o.Rounds || time.Since(began) < o.Duration; round++ {
		for i, s := range scenes() {
			if !strings.Contains(s.name, o.Only) || s.name == troubleScene && o.Mounts == nil {
				continue
			}
			t := task{Seed: o.Seed, Round: uint64(round), Scene: i, Workers: len(processes), Nodes: len(o.Dirs)}
			if s.name == troubleScene {
				kills.await(planDisruption(t))
			}
			h, err := play(o, processes, t, totals.excused)
			if err != nil {
				return totals, fmt.Errorf("seed %d, round %d, scene %s:\n%w", o.Seed, round, s.name, err)
			}
			totals.Calls += h.calls()
			if s.name == troubleScene {
				totals.count(h.disruption)
				kills.note(h.disruption)
			}
		}
		totals.Rounds++
		if o.Progress != nil {
			o.Progress(totals)
		}
	}
	return totals, nil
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

// play runs one scene in a fresh directory, and checks it.
func play(o Options, processes []*process, t task, excused excuses) (all history, err error) {
	s := scenes()[t.Scene]
	var dirs []string
	for _, dir := range o.Dirs {
		dirs = append(dirs, fmt.Sprintf("%s/stress-%d-%d-%s", dir, t.Seed, t.Round, s.name))
	}
	if err := s.prepare(dirs[0]); err != nil {
		return all, err
	}
	for i, p := range processes {
		t.Worker, t.Node, t.Dir = i, p.node, dirs[p.node]
		t.CachesNames = slices.Contains(o.CachingNames, p.node)
		err = errors.Join(err, p.tasks.Encode(t))
	}
	if s.name == troubleScene {
		all.disruption = planDisruption(t)
		err = errors.Join(err, all.disruption.inject(o.Mounts))
	}
	if s.name == releasesScene && o.Mounts != nil {
		err = errors.Join(err, pauseNodes(t, o.Mounts))
	}
	for i, p := range processes {
		var h history
		if ended := p.histories.Decode(&h); ended != nil {
			err = errors.Join(err, fmt.Errorf("process %d has ended: %w", i, ended))
		}
		all.add(h)
	}
	if all.StalledOpens > 0 {
		excused[stalledOpen] += all.StalledOpens
	}
	// The faults of calls come first, because a failed call can cause the others.
	if faults := slices.Concat(all.Faults, s.check(&all, dirs, excused)); len(faults) > 0 {
		err = errors.Join(err, errors.New(strings.Join(faults[:min(len(faults), maxReported)], "\n")))
	}
	return all, errors.Join(err, os.RemoveAll(dirs[0]))
}
