package worker

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"runtime/pprof"
	"time"

	"strake/ctl/bench/cases"
	"strake/internal/errs"
)

// CloseTimeout bounds the end of a worker's load.
const CloseTimeout = 20 * time.Second

// Kinds of request, in the order in which a run sends them.
const (
	DoFill     = "fill"     // write a volume once
	DoAge      = "age"      // overwrite it at random
	DoOpen     = "open"     // take a job
	DoWarm     = "warm"     // run it unmeasured
	DoRun      = "run"      // run it
	DoSettle   = "settle"   // make durable what was written
	DoCheck    = "check"    // read back what was written
	DoClose    = "close"    // end the job
	DoServe    = "serve"    // be the far side of a ceiling
	DoExchange = "exchange" // be its near side
	DoCompute  = "compute"  // measure what one core does in memory
	DoReadDisk = "readdisk" // run a job's reads on a bare file
	DoEcho     = "echo"     // be its near side at a rate, one message at a time
	DoBeside   = "beside"   // take a second job, that goes through the first one's connections
	DoBegin    = "begin"    // begin it
	DoEnd      = "end"      // await its end, and close it
	DoNote     = "note"     // write a volume, and note how far it is, until killed
)

// Request is one line of JSON to a worker.
type Request struct {
	Do      string
	Job     *Job     `json:",omitempty"` // fill, age, open, readdisk, beside, note
	Seconds float64  `json:",omitempty"` // run, begin, exchange, echo, compute
	Gen     uint64   `json:",omitempty"` // run: of the blocks it writes
	Ceiling *Ceiling `json:",omitempty"` // serve, exchange, echo
	Address string   `json:",omitempty"` // exchange, echo
	Name    string   `json:",omitempty"` // compute
	Dir     string   `json:",omitempty"` // compute, readdisk: where files may go
	Rate    float64  `json:",omitempty"` // echo: messages a second
	K, M    int      `json:",omitempty"` // compute
	Notes   string   `json:",omitempty"` // note: path of the file
}

// Reply is a worker's answer to a request, one line of JSON.
type Reply struct {
	Kind    errs.Kind    `json:",omitempty"` // of the error; 0: none
	Error   string       `json:",omitempty"`
	Address string       `json:",omitempty"` // serve
	Tally   *Measurement `json:",omitempty"` // run, end, exchange, compute
	Blocks  int64        `json:",omitempty"` // check: blocks compared
}

// Serve runs a worker: it reads requests from in until that ends, and writes replies to out.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	w := &worker{}
	defer w.end()
	orders, answers := json.NewDecoder(in), json.NewEncoder(out)
	for {
		var o Request
		if err := orders.Decode(&o); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return errs.As(err, errs.InvalidArgument, "read an order")
		}
		r, err := w.do(ctx, o)
		if err != nil {
			r = Reply{Kind: errs.KindOf(err), Error: err.Error()}
		}
		if err := answers.Encode(r); err != nil {
			return errs.As(err, errs.Unavailable, "answer an order")
		}
	}
}

// worker is the state of a worker between requests.
type worker struct {
	load   *load
	beside *besideLoad // nil: none
	peer   *peer
}

// besideLoad is a second load of the process.
type besideLoad struct {
	*load
	done  chan struct{} // nil until it begins
	tally Measurement   // set before done is closed
	err   error         // the same
}

func (w *worker) do(ctx context.Context, o Request) (r Reply, err error) {
	switch o.Do {
	case DoFill:
		err = fill(ctx, *o.Job)
	case DoAge:
		err = age(ctx, *o.Job)
	case DoReadDisk:
		r.Tally, err = readDisk(ctx, o.Dir, *o.Job)
	case DoOpen:
		w.load, err = newLoad(ctx, *o.Job)
	case DoWarm:
		err = w.load.warm(ctx)
	case DoRun:
		r.Tally, err = w.run(ctx, o)
	case DoSettle:
		err = w.load.settle(ctx)
	case DoCheck:
		r.Blocks, err = w.load.check(ctx)
	case DoClose:
		err = w.close()
	case DoBeside:
		w.beside = &besideLoad{}
		w.beside.load, err = w.load.shared(ctx, *o.Job)
	case DoBegin:
		w.beside.begin(ctx, o.Seconds)
	case DoEnd:
		r.Tally, err = w.endBeside()
	case DoServe:
		r.Address, err = w.serve(ctx, *o.Ceiling)
	case DoExchange:
		r.Tally, err = exchange(ctx, *o.Ceiling, o.Address, o.Seconds)
	case DoNote:
		err = note(ctx, o)
	case DoEcho:
		r.Tally, err = echo(ctx, o)
	case DoCompute:
		if o.Name == cases.DiskWrite {
			r.Tally, err = writeDisk(ctx, o.Dir, o.K, o.M, o.Seconds)
		} else {
			r.Tally, err = compute(o.Name, o.K, o.M, o.Seconds)
		}
	default:
		err = errs.New(errs.Version, "work", "unknown order %q", o.Do)
	}
	return r, err
}

// run runs the job, under the profiler when that is asked for.
func (w *worker) run(ctx context.Context, o Request) (*Measurement, error) {
	l := w.load
	l.job.Seconds, l.job.Gen = o.Seconds, max(o.Gen, l.job.Gen)
	if l.job.Profile != "" {
		f, err := os.Create(l.job.Profile)
		if err != nil {
			return nil, errs.As(err, errs.Unavailable, "write a profile")
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return nil, errs.As(err, errs.Busy, "profile")
		}
		defer pprof.StopCPUProfile()
	}
	t, err := l.run(ctx)
	return &t, err
}

// begin runs the second load while other requests are served.
func (b *besideLoad) begin(ctx context.Context, seconds float64) {
	b.job.Seconds, b.done = seconds, make(chan struct{})
	go func() {
		defer close(b.done)
		b.tally, b.err = b.run(ctx)
	}()
}

// endBeside waits for the second load and closes it.
func (w *worker) endBeside() (*Measurement, error) {
	b := w.beside
	w.beside = nil
	if b == nil || b.load == nil {
		return nil, nil
	}
	if b.done != nil {
		<-b.done
	}
	ctx, cancel := context.WithTimeout(context.Background(), CloseTimeout)
	defer cancel()
	return &b.tally, errors.Join(b.err, b.close(ctx))
}

func (w *worker) serve(ctx context.Context, c Ceiling) (string, error) {
	if w.peer != nil {
		w.peer.Close()
	}
	var err error
	w.peer, err = ServePeer(ctx, c)
	if err != nil {
		return "", err
	}
	return w.peer.Address(), nil
}

func (w *worker) close() error {
	l := w.load
	w.load = nil
	if l == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), CloseTimeout)
	defer cancel()
	return l.close(ctx)
}

// end releases what is still held.
func (w *worker) end() {
	_, _ = w.endBeside()
	_ = w.close()
	if w.peer != nil {
		w.peer.Close()
	}
}
