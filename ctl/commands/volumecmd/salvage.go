package volumecmd

import (
	"context"
	"fmt"
	"io"
	"iter"
	"strings"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/internal/errs"
	"strake/internal/layout"
)

// exportable is the source of an export: a whole volume, or the part of it that can be salvaged.
type exportable interface {
	hostio.Readable
	Name() string
	Size() int64
	Stats() client.VolumeStats
	Close() error
}

// openExport opens a volume for export. With --salvage, cut is the Cut of the salvaged volume.
func openExport(ctx context.Context, cell *client.Cell, name string, o exportOptions) (_ exportable, cut *uint64, err error) {
	if !o.salvage {
		vol, err := openOneState(ctx, cell, name, o.class)
		return wholeVolume{vol, cli.NameIn(cell, name)}, nil, salvageHint(err, name)
	}
	s, err := cell.Salvage(ctx, name, o.class)
	if err != nil {
		return nil, nil, err
	}
	return s, s.Cut, nil
}

// wholeVolume is a volume that must be exported in full, without gaps.
type wholeVolume struct {
	*client.Volume
	asked string // its name on the command line
}

// Name returns the name on the command line, since the handle may be that of a temporary snapshot.
func (v wholeVolume) Name() string { return v.asked }

// Read returns all bytes or an error.
func (v wholeVolume) Read(ctx context.Context, p []byte, off int64) ([]client.Span, error) {
	_, err := v.ReadAtContext(ctx, p, off)
	return nil, salvageHint(err, v.asked)
}

// Extents lists the allocated ranges.
func (v wholeVolume) Extents(ctx context.Context, off, n int64) iter.Seq2[client.Extent, error] {
	return func(yield func(client.Extent, error) bool) {
		v.Volume.Extents(ctx, off, n)(func(e client.Extent, err error) bool { return yield(e, salvageHint(err, v.asked)) })
	}
}

// salvageHint adds advice to an error about unreadable shards. It does not suggest a salvage for unresponsive servers,
// and it keeps any hint that such an error already has.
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

// gaps describes the data that is missing from a salvaged copy.
type gaps struct {
	Unreadable []client.Span `json:"unreadable,omitempty"` // ascending; adjacent ranges are merged
	Cut        *uint64       `json:"as_of_seq,omitempty"`  // later writes may be missing, at any offset
}

// add appends ranges that follow those already recorded, and merges adjacent ones.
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

// failure returns an error if the copy has gaps, so that it is not mistaken for a success.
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
