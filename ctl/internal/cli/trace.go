package cli

import (
	"cmp"
	"os"

	"strake/client"
	"strake/ctl/hostio"
	"strake/internal/errs"
)

// RefuseTrace refuses a trace of what other processes do.
func (a *App) RefuseTrace() error {
	if a.trace == "" {
		return nil
	}
	return Usagef("--trace %s: a bench reads and writes in worker processes, which are not traced", a.trace)
}

// openTrace begins the trace that --trace asks for, nil when it does not; done ends
// it.
func (a *App) openTrace() (t *client.Trace, done func() error, err error) {
	if a.trace == "" {
		return nil, func() error { return nil }, nil
	}
	if hostio.SameStream(a.trace, a.stdout()) || hostio.SameStream(a.trace, a.Err) {
		return nil, nil, Usagef("--trace %s: the trace would be mixed with the command's output; name another file", a.trace)
	}
	f, err := os.Create(a.trace)
	if err != nil {
		return nil, nil, errs.As(err, errs.Unavailable, "create the trace file")
	}
	t = client.NewTrace(f)
	return t, func() error {
		return cmp.Or(t.Close(), errs.As(cmp.Or(hostio.Sync(f), f.Close()), errs.Unavailable, "write the trace %s", a.trace))
	}, nil
}
