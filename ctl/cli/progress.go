package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/sys/unix"

	"strake/internal/layout"
)

// Progress shows the progress of a long copy: a bar on a terminal, and otherwise a line on stderr every few
// seconds. With -o json it prints nothing.
type Progress struct {
	pool  *mpb.Progress
	bar   *mpb.Bar
	bars  *bars
	out   io.Writer
	what  string
	total int64 // 0 means unknown
	done  int64
	next  time.Time
}

// bars tracks the progress bar on the terminal, so that lines can be printed above it. The zero value is
// ready to use. It is safe for concurrent use.
type bars struct {
	mu   sync.Mutex
	pool *mpb.Progress // guarded by mu; nil while there is none
}

func (b *bars) set(pool *mpb.Progress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pool = pool
}

// line writes a line above the bar, or to out when there is none.
func (b *bars) line(out io.Writer, text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pool != nil {
		out = b.pool
	}
	fmt.Fprintln(out, text)
}

// Status prints a line of progress on stderr, above the bar if there is one. With -o json it prints nothing.
func (a *App) Status(text string) {
	if !a.JSON() {
		a.bars.line(a.Err, text)
	}
}

// lineEvery is how often a line is written when there is no terminal.
const lineEvery = 5 * time.Second

// NewProgress starts showing progress. A total of 0 means that it is unknown.
func (a *App) NewProgress(what string, total int64) *Progress {
	p := &Progress{out: a.Err, what: what, total: total, next: time.Now().Add(lineEvery)}
	if a.JSON() {
		p.out = io.Discard
		return p
	}
	if f, ok := a.Err.(*os.File); !ok || !isTerminal(f) {
		return p
	}
	p.pool, p.bars = mpb.New(mpb.WithOutput(a.Err), mpb.WithWidth(48)), &a.bars
	p.bars.set(p.pool)
	p.bar = p.pool.AddBar(total, mpb.PrependDecorators(p.counters()...),
		mpb.AppendDecorators(decor.AverageSpeed(decor.SizeB1024(0), "% .1f"), decor.Name("  "), decor.AverageETA(decor.ET_STYLE_GO)))
	return p
}

func (p *Progress) counters() []decor.Decorator {
	if p.total == 0 {
		return []decor.Decorator{decor.Name(p.what + " "), decor.CurrentKibiByte("% .1f")}
	}
	return []decor.Decorator{decor.Name(p.what + " "), decor.CountersKibiByte("% .1f / % .1f")}
}

// Add counts n more bytes as done. It is not safe for concurrent use.
func (p *Progress) Add(n int64) {
	p.done += n
	if p.bar != nil {
		p.bar.IncrInt64(n)
		return
	}
	if now := time.Now(); now.After(p.next) {
		p.next = now.Add(lineEvery)
		fmt.Fprintln(p.out, p.line())
	}
}

func (p *Progress) line() string {
	if p.total == 0 {
		return fmt.Sprintf("%s: %s", p.what, layout.SizeText(uint64(p.done)))
	}
	return fmt.Sprintf("%s: %s of %s (%d %%)", p.what, layout.SizeText(uint64(p.done)), layout.SizeText(uint64(p.total)), int(100*float64(p.done)/float64(p.total)))
}

// Finish stops the bar and leaves it on the screen.
func (p *Progress) Finish() {
	if p.bar != nil {
		p.bars.set(nil)
		p.bar.SetTotal(-1, true)
		p.pool.Wait()
	}
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
