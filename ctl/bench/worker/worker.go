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

// CloseTimeout bounds how long closing a worker's load may take.
const CloseTimeout = 20 * time.Second

// Kinds of request, in the order in which a run sends them. A ceiling is a baseline measured without
// strake, such as the raw TCP exchange that [Ceiling] describes.
const (
	DoFill     = "fill"     // write a volume once
	DoAge      = "age"      // overwrite it at random
	DoOpen     = "open"     // set up a job
	DoWarm     = "warm"     // run it unmeasured
	DoRun      = "run"      // run it
	DoSettle   = "settle"   // flush the writes
	DoCheck    = "check"    // read back what was written
	DoClose    = "close"    // end the job
	DoServe    = "serve"    // be the server side of a ceiling
	DoExchange = "exchange" // be the client side of a ceiling
	DoCompute  = "compute"  // measure what one core does in memory
	DoReadDisk = "readdisk" // run a job's reads on a plain file
	DoEcho     = "echo"     // be the client side of a ceiling at a fixed rate, one message at a time
	DoBeside   = "beside"   // set up a second job that shares the first one's connections
	DoBegin    = "begin"    // start the second job
	DoEnd      = "end"      // wait for the second job, and close it
	DoNote     = "note"     // write to a volume and log the progress until killed
)

// Request is one line of JSON to a worker.
type Request struct {
	Do      string
	Job     *Job     `json:",omitempty"` // fill, age, open, readdisk, beside, note
	Seconds float64  `json:",omitempty"` // run, begin, exchange, echo, compute
	Gen     uint64   `json:",omitempty"` // run: generation of the blocks it writes
	Ceiling *Ceiling `json:",omitempty"` // serve, exchange, echo
	Address string   `json:",omitempty"` // exchange, echo
	Name    string   `json:",omitempty"` // compute
	Dir     string   `json:",omitempty"` // compute, readdisk: where files may go
	Rate    float64  `json:",omitempty"` // echo: messages per second
	K, M    int      `json:",omitempty"` // compute
	Notes   string   `json:",omitempty"` // note: path of the file
}

// Reply is a worker's answer to a request, one line of JSON.
type Reply struct {
	Kind    errs.Kind    `json:",omitempty"` // kind of the error; 0 if there is none
	Error   string       `json:",omitempty"`
	Address string       `json:",omitempty"` // serve
	Tally   *Measurement `json:",omitempty"` // run, end, exchange, compute
	Blocks  int64        `json:",omitempty"` // check: blocks compared
}

// Serve runs a worker: it reads requests from in until EOF, and writes replies to out.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	w := &worker{}
	defer w.end()
	requests, replies := json.NewDecoder(in), json.NewEncoder(out)
	for {
		var req Request
		if err := requests.Decode(&req); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return errs.As(err, errs.InvalidArgument, "read a request")
		}
		r, err := w.do(ctx, req)
		if err != nil {
			r = Reply{Kind: errs.KindOf(err), Error: err.Error()}
		}
		if err := replies.Encode(r); err != nil {
			return errs.As(err, errs.Unavailable, "answer an order")
		}
	}
}

// worker is the state of a worker between requests.
type worker struct {
	load   *load
	second *secondLoad // nil means none
	peer   *peer
}

// secondLoad is an additional load in the same process.
type secondLoad struct {
	*load
	done        chan struct{} // nil until it begins
	measurement Measurement   // set before done is closed
	err         error         // set before done is closed
}

func (w *worker) do(ctx context.Context, req Request) (r Reply, err error) {
	switch req.Do {
	case DoFill:
		err = fill(ctx, *req.Job)
	case DoAge:
		err = age(ctx, *req.Job)
	case DoReadDisk:
		r.Tally, err = readDisk(ctx, req.Dir, *req.Job)
	case DoOpen:
		w.load, err = newLoad(ctx, *req.Job)
	case DoWarm:
		err = w.load.warm(ctx)
	case DoRun:
		r.Tally, err = w.run(ctx, req)
	case DoSettle:
		err = w.load.flushWrites(ctx)
	case DoCheck:
		r.Blocks, err = w.load.check(ctx)
	case DoClose:
		err = w.close()
	case DoBeside:
		w.second = &secondLoad{}
		w.second.load, err = w.load.newSharedLoad(ctx, *req.Job)
	case DoBegin:
		w.second.begin(ctx, req.Seconds)
	case DoEnd:
		r.Tally, err = w.endSecond()
	case DoServe:
		r.Address, err = w.serve(ctx, *req.Ceiling)
	case DoExchange:
		r.Tally, err = exchange(ctx, *req.Ceiling, req.Address, req.Seconds)
	case DoNote:
		err = writeAndLog(ctx, req)
	case DoEcho:
		r.Tally, err = echo(ctx, req)
	case DoCompute:
		if req.Name == cases.DiskWrite {
			r.Tally, err = writeDisk(ctx, req.Dir, req.K, req.M, req.Seconds)
		} else {
			r.Tally, err = compute(req.Name, req.K, req.M, req.Seconds)
		}
	default:
		err = errs.New(errs.Version, "work", "unknown order %q", req.Do)
	}
	return r, err
}

// run runs the job, with the CPU profiler if the job asks for a profile.
func (w *worker) run(ctx context.Context, req Request) (*Measurement, error) {
	l := w.load
	l.job.Seconds, l.job.Gen = req.Seconds, max(req.Gen, l.job.Gen)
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
func (b *secondLoad) begin(ctx context.Context, seconds float64) {
	b.job.Seconds, b.done = seconds, make(chan struct{})
	go func() {
		defer close(b.done)
		b.measurement, b.err = b.run(ctx)
	}()
}

// endSecond waits for the second load and closes it.
func (w *worker) endSecond() (*Measurement, error) {
	b := w.second
	w.second = nil
	if b == nil || b.load == nil {
		return nil, nil
	}
	if b.done != nil {
		<-b.done
	}
	ctx, cancel := context.WithTimeout(context.Background(), CloseTimeout)
	defer cancel()
	return &b.measurement, errors.Join(b.err, b.close(ctx))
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

// end closes the loads and the peer that are still open.
func (w *worker) end() {
	_, _ = w.endSecond()
	_ = w.close()
	if w.peer != nil {
		w.peer.Close()
	}
}
