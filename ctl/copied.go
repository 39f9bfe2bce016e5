package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"

	"strake/ctl/hostio"
)

const noSHA256Help = "do not compute the SHA-256, which takes time in proportion to the size, holes included"

// copied is the result of an import or export.
type copied struct {
	Volume   string   `json:"volume"`
	Bytes    int64    `json:"bytes"`
	SHA256   string   `json:"sha256,omitempty"`
	Seconds  float64  `json:"seconds"`
	Flushed  int64    `json:"flushed_bytes,omitempty"`
	Degraded uint64   `json:"degraded_reads"`
	Complete bool     `json:"complete"`                     // false: a signal stopped it before the source ended, or it has gaps
	Created  int64    `json:"created_size_bytes,omitempty"` // the volume's size after import --create
	Notes    []string `json:"notes,omitempty"`
	gaps

	unhashed int64 // bytes of holes for which the SHA-256 was omitted
}

func (c copied) text(w io.Writer, verb string) {
	fmt.Fprintf(w, "%s %d bytes (%s) in %.1f s, %s/s\n", verb, c.Bytes, sizeText(uint64(c.Bytes)), c.Seconds,
		sizeText(uint64(min(float64(c.Bytes)/max(c.Seconds, 1e-3), 1<<63))))
	if c.SHA256 != "" {
		fmt.Fprintf(w, "sha256 %s\n", c.SHA256)
	}
	if c.unhashed > 0 {
		fmt.Fprintf(w, "checksum omitted: hashing %s of holes is slow (-o json computes it)\n", sizeText(uint64(c.unhashed)))
	}
	if c.Degraded > 0 {
		fmt.Fprintf(w, "degraded reads (decoded from other shards because one was slow or unavailable): %d\n", c.Degraded)
	}
	c.list(w)
}

// wantsSHA256 decides whether a copy with so many bytes of holes is hashed. unhashed is
// holes if they are the reason why not.
func (a *app) wantsSHA256(declined bool, holes int64) (wanted bool, unhashed int64) {
	if !declined && !a.json() && holes > maxHashedHoles {
		return false, holes
	}
	return !declined, 0
}

// notes prints warnings on stderr and keeps them for the JSON result. Safe for concurrent use.
type notes struct {
	app *app

	mu   sync.Mutex
	list []string // guarded by mu
}

func (n *notes) add(text string) {
	n.mu.Lock()
	n.list = append(n.list, text)
	n.mu.Unlock()
	if n.app.json() {
		_ = json.NewEncoder(n.app.err).Encode(map[string]string{"note": text}) // the result repeats it
		return
	}
	n.app.bars.line(n.app.err, "strake: note: "+text)
}

func (n *notes) all() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.list)
}

// stdout is the standard output that Main was given.
func (a *app) stdout() io.Writer {
	if s, ok := a.out.(*sink); ok {
		return s.to
	}
	return a.out
}

// withTarget opens the target of a copy and runs f. Meanwhile messages stay out of the
// data: if the target is standard error they go to standard output, or nowhere if it is both.
func (a *app) withTarget(ctx context.Context, path string, overwrite bool, n *notes, f func(*hostio.Target) error) error {
	to, err := hostio.OpenTarget(path, hostio.TargetOptions{Stdout: a.stdout(), Note: n.add, Overwrite: overwrite})
	if err != nil {
		return err
	}
	defer to.Abort()
	defer context.AfterFunc(ctx, to.RemoveTemporary)() // f may be blocked when the process exits
	if stderr := a.err; to.Shares(stderr) {
		defer func() { a.err = stderr }()
		if a.err = a.out; to.IsStdout() {
			a.err = io.Discard
		}
	}
	return f(to)
}

// printBeside is print for a command that wrote data to a target. If that is standard
// output, the result goes to standard error, as one line if it is JSON.
func (a *app) printBeside(to *hostio.Target, v any, text func(io.Writer)) error {
	if !to.IsStdout() {
		return a.print(v, text)
	}
	if a.json() {
		return json.NewEncoder(a.err).Encode(v)
	}
	text(a.err)
	return nil
}
