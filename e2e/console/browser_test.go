//go:build chromium

package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"strake/internal/skiptest"
)

const (
	// reboundHost is a name that the browser resolves to loopback. It resolves no other.
	reboundHost   = "rebound.test"
	width, height = 1360, 900
)

// browser is one tab of a headless Chromium.
type browser struct {
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	messages []string // guarded by mu: exceptions, failed loads and violations of the content policy
}

func newBrowser(t *testing.T) *browser {
	path, err := exec.LookPath("chromium")
	if err != nil {
		skiptest.Missing(t, "install chromium")
	}
	must(t, err)
	options := slices.Concat(chromedp.DefaultExecAllocatorOptions[:], []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.StartTimeout(patience), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP "+reboundHost+" 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	})
	allocator, free := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, closeTab := chromedp.NewContext(allocator)
	b, messages := &browser{t: t, ctx: ctx}, chromedp.Console(ctx)
	var reader sync.WaitGroup
	t.Cleanup(func() { closeTab(); free(); reader.Wait() })
	reader.Go(func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			b.mu.Lock()
			b.messages = append(b.messages, m.Text)
			b.mu.Unlock()
		}
	})
	b.do(chromedp.EmulateViewport(width, height))
	return b
}

// in returns the browser, reporting to a subtest from now on.
func (b *browser) in(t *testing.T) *browser {
	b.t = t
	return b
}

func run[T any](b *browser, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	must(b.t, err)
	return value
}

func eval[T any](b *browser, script string) T {
	b.t.Helper()
	return run(b, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	run(b, chromedp.Steps(steps...))
}

func (b *browser) open(url string) {
	b.t.Helper()
	b.do(chromedp.Navigate(url))
}

func (b *browser) press(keys string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(keys))
}

// until waits for a script to return true. It may fail meanwhile, as it does during a navigation.
func (b *browser) until(script string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	for poll := time.Tick(50 * time.Millisecond); ; <-poll {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool](script))
		if ok {
			return
		}
		if ctx.Err() != nil {
			b.t.Fatalf("never true: %s: %v\nthe page:\n%s", script, err, eval[string](b, "document.body.innerText"))
		}
	}
}

// sees waits until the page shows all the texts at once, without reloading it.
func (b *browser) sees(texts ...string) {
	b.t.Helper()
	list, _ := json.Marshal(texts)
	b.until(fmt.Sprintf(`%s.every(t => document.body.innerText.replace(/\s+/g, " ").includes(t))`, list))
}

func (b *browser) logged() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.messages)
}

// theme sets the system's color scheme: light or dark.
func (b *browser) theme(name string) {
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}}})
	must(b.t, err)
}

func (b *browser) disableScripts(disabled bool) {
	_, err := chromedp.Call(b.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: disabled})
	must(b.t, err)
}

// screenshots saves the page in both themes, if screenshots were asked for.
func (b *browser) screenshots(name string) {
	if *screenshots == "" {
		return
	}
	must(b.t, os.MkdirAll(*screenshots, 0o755))
	for _, theme := range []string{"dark", "light"} {
		b.theme(theme)
		must(b.t, os.WriteFile(filepath.Join(*screenshots, name+"-"+theme+".png"), run(b, chromedp.FullScreenshot(100)), 0o644))
	}
}

// pageLoad is what the browser measured of a page and its assets. The console forbids caching.
type pageLoad struct {
	PaintMs            float64 // from the start of the navigation to the first contentful paint
	Bytes, Transferred int
}

func (b *browser) measure(url string) pageLoad {
	b.open(url)
	b.until(`performance.getEntriesByName("first-contentful-paint").length > 0`)
	return eval[pageLoad](b, `{
		const loads = performance.getEntries().filter(e => e.initiatorType && e.initiatorType != "fetch");
		const sum = key => loads.reduce((n, e) => n + e[key], 0);
		({PaintMs: performance.getEntriesByName("first-contentful-paint")[0].startTime, Bytes: sum("decodedBodySize"), Transferred: sum("transferSize")})
	}`)
}
