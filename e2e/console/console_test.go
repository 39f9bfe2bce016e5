//go:build chromium

package console

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"strake/client"
	"strake/ctl/bench/localcell"
)

// markup is a valid name for a job.
const markup = `"><img/src=x/onerror=alert(1)><marquee>`

// site is a console of a busy cell, and a browser.
type site struct {
	*browser
	url      string
	servers  *localcell.Cluster
	cell     *client.Cell
	console  *localcell.Process
	stopLoad func()
}

func TestConsole(t *testing.T) {
	s := site{browser: newBrowser(t)}
	s.servers, s.cell, s.stopLoad = startBusyCell(t)
	s.console, s.url = spawn(t, s.servers, "console", "--cell", s.servers.Cell, "--interval", "1s")
	for _, step := range []struct {
		name string
		test func(*testing.T)
	}{
		{"ShowsTheCellUnderLoad", s.showsTheLoad},
		{"EveryPageFitsAndIsLegibleInBothThemes", s.isLegible},
		{"WorksByKeyboardAcrossUpdates", s.worksByKeyboard},
		{"NamesStayText", s.namesStayText},
		{"WorksWithoutScript", s.worksWithoutScript},
		{"RefusesAReboundName", s.refusesRebinding},
		{"FollowsFailures", s.followsFailures},
		{"IsPartOfDev", s.isPartOfDev},
	} {
		t.Run(step.name, func(t *testing.T) {
			s.in(t)
			step.test(t)
		})
	}
}

func (s site) showsTheLoad(t *testing.T) {
	s.open(s.url)
	s.sees("Healthy", "8 up", "MiB/s read", "pretrain-7b", "zone2/rack4", "inference 5 ms")
	s.until(`[...document.querySelectorAll(".chart")].every(c => c.querySelector(".c2 .line")?.getBBox().width > 0)`)
	s.open(s.url + "/jobs?q=pretrain")
	s.until(`/iB\/s\s+[\d.]+ [KM]iB\/s\s+\d/.test(document.querySelector("tbody").innerText)`)
	s.open(s.url + "/datasets")
	s.sees("1 dataset", "manual@v1", "ready")
	if *screenshots != "" {
		s.open("about:blank")
		time.Sleep(*warm) // for the charts to fill
	} else {
		s.stopLoad() // leave the processors to the browser
	}
}

// lowContrast lists the texts whose contrast with their background is below WCAG's 4.5 to 1.
const lowContrast = `{
	const canvas = document.createElement("canvas").getContext("2d", {willReadFrequently: true});
	const luminance = colors => {
		for (const color of colors) { canvas.fillStyle = color; canvas.fillRect(0, 0, 1, 1); }
		const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map(v => v / 255).map(v => v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
		return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
	};
	const behind = e => e ? [...behind(e.parentElement), getComputedStyle(e).backgroundColor] : [];
	[...document.body.querySelectorAll(":not(svg *)")].filter(e => [...e.childNodes].some(n => n.nodeType == 3 && n.data.trim())).filter(e => {
		const ratio = luminance(behind(e)) / luminance([getComputedStyle(e).color]);
		return Math.max(ratio, 1 / ratio) < 4.5;
	}).map(e => e.textContent)
}`

func (s site) isLegible(t *testing.T) {
	for _, path := range append(paths, "/volumes/manual") {
		s.open(s.url + path)
		s.screenshots(cmp.Or(strings.ReplaceAll(path[1:], "/", "-"), "overview"))
		backgrounds := map[string]bool{}
		for _, theme := range []string{"dark", "light"} {
			s.theme(theme)
			backgrounds[eval[string](s.browser, "getComputedStyle(document.body).backgroundColor")] = true
			if faint := eval[[]string](s.browser, lowContrast); len(faint) > 0 {
				t.Errorf("%s, %s: too little contrast: %q", path, theme, faint)
			}
		}
		if len(backgrounds) != 2 {
			t.Errorf("%s: both themes have the background %v", path, backgrounds)
		}
		for _, w := range []int64{380, width} {
			s.do(chromedp.EmulateViewport(w, height))
			if got := eval[int64](s.browser, "document.documentElement.scrollWidth"); got > w {
				t.Errorf("%s is %d pixels wide in a window of %d", path, got, w)
			}
		}
	}
	if messages := s.logged(); len(messages) > 0 {
		t.Errorf("the browser logged: %q", messages)
	}
	s.stopLoad()
}

// tabTo presses Tab until the focus is on an element that matches a selector.
func (s site) tabTo(selector string) {
	s.t.Helper()
	s.until(`document.readyState == "complete"`)
	for range 80 {
		s.press(kb.Tab)
		if eval[bool](s.browser, fmt.Sprintf("document.activeElement.matches(%q)", selector)) {
			if eval[string](s.browser, "getComputedStyle(document.activeElement).outlineStyle") == "none" {
				s.t.Errorf("%s does not show that it has the focus", selector)
			}
			return
		}
	}
	s.t.Fatalf("Tab does not reach %s", selector)
}

func (s site) worksByKeyboard(t *testing.T) {
	for i := range 55 {
		_, err := s.cell.CreateVolume(t.Context(), fmt.Sprintf("home-%02d", i), client.VolumeOptions{Size: 1 << 20})
		must(t, err)
	}
	s.open(s.url)
	s.tabTo(`nav a[href="/volumes"]`)
	s.press(kb.Enter)
	s.sees("59 volumes")
	s.tabTo("input")
	s.press("HOME" + kb.Enter)
	s.sees("1–50 of 55")
	s.tabTo(`a[href="/volumes/home-01"]`)
	must(t, s.cell.RemoveVolume(t.Context(), "home-00", true))
	s.sees("1–50 of 54")
	s.press(kb.Enter)
	s.until(`document.querySelector("h1").innerText == "home-01"`)
	s.tabTo("#pause")
	s.press(" ")
	s.sees("Resume updates")
}

func (s site) namesStayText(t *testing.T) {
	_, err := s.cell.Reserve(t.Context(), client.Reservation{Job: markup, Class: "training", Rate: client.Rate{Bytes: 4096}, TTL: time.Hour}, false)
	must(t, err)
	for _, path := range []string{"/", "/jobs", "/events?q=marquee", "/topology?domain=" + markup, "/volumes/" + markup} {
		s.open(s.url + path)
		s.sees("<marquee>")
		if eval[bool](s.browser, `document.querySelector("main img, marquee") != null`) {
			t.Errorf("%s: a name became markup", path)
		}
	}
}

func (s site) worksWithoutScript(t *testing.T) {
	s.disableScripts(true)
	defer s.disableScripts(false)
	s.open(s.url + "/volumes?page=2")
	s.sees("51–58 of 58", "weights")
	if !eval[bool](s.browser, `document.getElementById("pause").hidden`) {
		t.Error("the button that needs the script is shown")
	}
}

func (s site) refusesRebinding(*testing.T) {
	s.open(strings.Replace(s.url, "127.0.0.1", reboundHost, 1))
	s.sees("answers only to localhost")
}

func (s site) followsFailures(t *testing.T) {
	s.open(s.url)
	must(t, s.servers.Chunkds[2].Kill())
	s.sees("Degraded", "chunk server 3 at", "Next step", "1 of 2 not OK")
	s.screenshots("degraded")
	must(t, s.servers.Metas[0].Kill())
	s.sees("Unreachable", "has not answered since", "pretrain-7b")
	s.screenshots("unreachable")
	must(t, s.console.Stop())
	s.sees("The console does not answer")
}

func (s site) isPartOfDev(t *testing.T) {
	dev, url := spawn(t, s.servers, "dev", "--chunkds", "2", "--console", "127.0.0.1:0")
	s.open(url)
	s.sees("Healthy", "2 up", "No job has a reservation")
	s.screenshots("dev")
	must(t, dev.Stop())
}
