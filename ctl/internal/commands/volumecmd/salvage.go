package volumecmd

import (
	"context"
	"fmt"
	"io"
	"iter"
	"strings"

	"strake/client"
	"strake/ctl/transfer"
	"strake/internal/errs"
	"strake/internal/layout"
)

// exportable is what an export reads: all of a volume, or what is left of it.
type exportable interface {
	transfer.Readable
	Name() string
	Size() int64
	Stats() client.VolumeStats
	Close() error
}

// openExport opens a volume to be copied out; cut is that of client.Salvage.
func openExport(ctx context.Context, cell *client.Cell, name string, o exportOptions) (_ exportable, cut *uint64, err error) {
	if !o.salvage {
		vol, err := cell.Open(ctx, name, client.OpenOptions{Class: o.class})
		return entire{vol, name}, nil, salvageHint(err, name)
	}
	s, err := cell.Salvage(ctx, name, o.class)
	if err != nil {
		return nil, nil, err
	}
	return s, s.Cut, nil
}

// entire is a volume of which every byte is wanted.
type entire struct {
	*client.Volume
	asked string // its name on the command line
}

// Read returns all bytes or an error.
func (v entire) Read(ctx context.Context, p []byte, off int64) ([]client.Span, error) {
	_, err := v.ReadAtContext(ctx, p, off)
	return nil, salvageHint(err, v.asked)
}

// Extents lists the allocated ranges.
func (v entire) Extents(ctx context.Context, off, n int64) iter.Seq2[client.Extent, error] {
	return func(yield func(client.Extent, error) bool) {
		v.Volume.Extents(ctx, off, n)(func(e client.Extent, err error) bool { return yield(e, salvageHint(err, v.asked)) })
	}
}

// salvageHint returns what to do about shards that can't be read. Servers that do not answer are no reason
// for a salvage, and an error that has advice of its own about that keeps it.
func salvageHint(err error, name string) error {
	volume, _, _ := strings.Cut(name, "@")
	hint := "see what is missing and how to restore it: strake explain volume " + volume
	switch kind := errs.KindOf(err); {
	case kind == errs.Unavailable && errs.HintOf(err) == "", kind == errs.Undecided:
		hint = "check the servers and the network, and try again\nor " + hint
	case kind == errs.Corrupt, kind == errs.NotHere, kind == errs.StaleGeneration:
		hint += "\nor save the readable data: strake volume export " + name + " FILE --salvage"
	default:
		return err
	}
	return errs.As(err, errs.KindOf(err), "").(*errs.Error).WithHint("%s", hint)
}

// gaps is what a salvaged copy lacks.
type gaps struct {
	Unreadable []client.Span `json:"unreadable,omitempty"` // ascending, each as long as can be
	Cut        *uint64       `json:"as_of_seq,omitempty"`  // later writes may be missing, wherever they went
}

// add takes ranges behind those that it has.
func (g *gaps) add(list []client.Span) {
	for _, s := range list {
		if n := len(g.Unreadable) - 1; n >= 0 && g.Unreadable[n].Offset+g.Unreadable[n].Bytes == s.Offset {
			g.Unreadable[n].Bytes += s.Bytes
		} else {
			g.Unreadable = append(g.Unreadable, s)
		}
	}
}

func (g *gaps) none() bool { return len(g.Unreadable) == 0 && g.Cut == nil }

func (g *gaps) list(w io.Writer) {
	for _, s := range g.Unreadable {
		fmt.Fprintf(w, "unreadable: %d bytes at %d\n", s.Bytes, s.Offset)
	}
}

// failure keeps a copy with gaps from passing for a success.
func (g *gaps) failure(name string) error {
	if g.none() {
		return nil
	}
	var bytes int64
	for _, s := range g.Unreadable {
		bytes += s.Bytes
	}
	text := "the copy was written"
	if bytes > 0 {
		text += fmt.Sprintf(", with zeros for %s in %s that can't be read", layout.SizeText(uint64(bytes)), layout.CountText(len(g.Unreadable), "range", "ranges"))
	}
	if g.Cut != nil {
		text += fmt.Sprintf("; its log or map is damaged, so writes after seq %d may be missing", *g.Cut)
	}
	return errs.New(errs.Unavailable, "export "+name, "%s", text).WithHint("run `strake status` to see how the rest could be restored")
}
