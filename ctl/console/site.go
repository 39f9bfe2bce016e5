package console

import (
	"bytes"
	"compress/gzip"
	"context"
	"embed"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/console/watch"
)

//go:embed assets templates
var files embed.FS

// source is where pages get their data: a *watch.Watcher.
type source interface {
	State() watch.State
	Volume(ctx context.Context, name string, after uint64, most int) (watch.Volume, error)
	Datasets(ctx context.Context) (list []watch.Dataset, unchecked int)
	Checkpoints(ctx context.Context) watch.Reading[[]checkpoint.Info]
	Access(ctx context.Context) watch.Reading[[]client.Access]
}

// route is one page.
type route struct {
	pattern  string
	template string
	section  string // its entry in the navigation
	view     func(*page) any
}

var routes = []route{
	{"/{$}", "overview", "Overview", overviewView},
	{"/performance", "performance", "Performance", performanceView},
	{"/jobs", "jobs", "Jobs", jobsView},
	{"/topology", "topology", "Topology", topologyView},
	{"/topology/{id}", "server", "Topology", serverView},
	{"/volumes", "volumes", "Volumes", volumesView},
	{"/volumes/{name...}", "volume", "Volumes", volumeView},
	{"/datasets", "datasets", "Datasets", datasetsView},
	{"/checkpoints", "checkpoints", "Checkpoints", checkpointsView},
	{"/backups", "backups", "Backups", backupsView},
	{"/repair", "repair", "Repair", repairView},
	{"/tenants", "tenants", "Tenants", tenantsView},
	{"/access", "access", "Access", accessView},
	{"/events", "events", "Events", eventsView},
	{"/audit", "audit", "Audit", auditView},
	{"/", "missing", "", func(p *page) any { return p.notFound("There is no such page.") }},
}

// cellSections are those that a tenant may not read.
var cellSections = []string{"Performance", "Topology", "Backups", "Repair", "Access"}

// page is one request, and what all templates can use.
type page struct {
	watch.State
	Title, Section string
	Address        string // the cell's address
	Version        string
	Interval       time.Duration
	Now            time.Time
	View           any // what the route's function returned

	source  source
	request *http.Request
	query   url.Values
	missing bool
}

// link is an entry of a menu.
type link struct {
	Label, URL string
	Current    bool
}

func newSite(from source, cfg Config) http.Handler {
	templates := template.Must(template.New("").Funcs(functions).ParseFS(files, "templates/*.html"))
	mux := http.NewServeMux()
	mux.HandleFunc("GET /assets/{file}", func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, r.URL.Path) })
	for _, to := range routes {
		if to.section != "" && !strings.Contains(to.pattern, "{") {
			mux.Handle("GET "+to.pattern+"/{$}", http.RedirectHandler(to.pattern, http.StatusFound))
		}
		mux.HandleFunc("GET "+to.pattern, func(w http.ResponseWriter, r *http.Request) {
			p := &page{State: from.State(), Title: to.section, Section: to.section, Address: cfg.Cell.Addresses, Version: cfg.Version,
				Interval: cfg.Interval, Now: time.Now(), source: from, request: r, query: r.URL.Query()}
			name, status := to.template, http.StatusOK
			if p.hides(to.section) {
				p.View = p.notFound("This page is about the whole cell, and the console has the credentials of one tenant.")
			} else {
				p.View = to.view(p)
			}
			if p.missing {
				name, status = "missing", http.StatusNotFound
			}
			var body bytes.Buffer
			if err := templates.ExecuteTemplate(&body, name+".html", p); err != nil {
				cfg.Logger.Error("cannot render a console page", "page", name, "err", err)
				http.Error(w, "The page could not be rendered. The console's log has the cause.", http.StatusInternalServerError)
				return
			}
			send(w, r, status, body.Bytes())
		})
	}
	return mux
}

// send writes a page. A write fails only if the browser has disconnected.
func send(w http.ResponseWriter, r *http.Request, status int, html []byte) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.WriteHeader(status)
		_, _ = w.Write(html)
		return
	}
	w.Header().Set("Content-Encoding", "gzip")
	w.WriteHeader(status)
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed)
	_, _ = z.Write(html)
	_ = z.Close()
}

// notFound turns the page into a 404, and returns its view.
func (p *page) notFound(message string) any {
	p.missing, p.Title = true, "Not found"
	return message
}

func (p *page) hides(section string) bool {
	return p.Tenant != "" && slices.Contains(cellSections, section)
}

// Navigation returns the main menu.
func (p *page) Navigation() (menu []link) {
	for _, r := range routes {
		if strings.EqualFold(r.template, r.section) && !p.hides(r.section) {
			menu = append(menu, link{r.section, strings.TrimSuffix(r.pattern, "{$}"), r.section == p.Section})
		}
	}
	return menu
}

// Param returns a parameter of the query.
func (p *page) Param(name string) string { return strings.TrimSpace(p.query.Get(name)) }

// with returns the page's URL with one parameter changed.
func (p *page) with(name, value string) string {
	query := p.request.URL.Query()
	query.Set(name, value)
	return "?" + query.Encode()
}

// matches reports whether each word of the page's filter is in one of the texts.
func (p *page) matches(texts ...string) bool {
	words := strings.Fields(strings.ToLower(p.Param("q")))
	if len(words) == 0 {
		return true
	}
	all := strings.ToLower(strings.Join(texts, " "))
	for _, word := range words {
		if !strings.Contains(all, word) {
			return false
		}
	}
	return true
}
