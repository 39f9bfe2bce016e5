package console

import (
	"context"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/console/watch"
	"strake/internal/errs"
)

// paths has one URL of each page.
var paths = []string{"/", "/performance", "/jobs", "/topology", "/topology/1", "/volumes", "/volumes/v", "/datasets", "/repair", "/events",
	"/checkpoints", "/backups", "/tenants", "/access", "/audit"}

// fixed is a source for states that a real cell in a test cannot have.
type fixed struct {
	Cell watch.State
	One  watch.Volume
	Sets []watch.Dataset
	Err  error
}

func (f *fixed) State() watch.State { return f.Cell }
func (f *fixed) Volume(context.Context, string, uint64, int) (watch.Volume, error) {
	return f.One, f.Err
}
func (f *fixed) Datasets(context.Context) ([]watch.Dataset, int) { return f.Sets, 0 }

func (f *fixed) Checkpoints(context.Context) watch.Reading[[]checkpoint.Info] {
	return f.Cell.Checkpoints
}

func (f *fixed) Access(context.Context) watch.Reading[[]client.Access] { return f.Cell.Access }

func (f *fixed) site(t *testing.T) http.Handler {
	return newSite(f, Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
}

func request(h http.Handler, method, url string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, url, nil))
	return w
}

var tags = regexp.MustCompile(`<[^>]*>`)

// textOf returns what a reader sees of a page.
func textOf(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(page, " "))), " ")
}

// populate sets every string below v to a text, every number to 1, and every error to err.
func populate(v reflect.Value, text string, err error) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Now()))
	case v.Type() == reflect.TypeFor[error]() && err != nil:
		v.Set(reflect.ValueOf(err))
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.CanInt() || v.CanUint() || v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem(), text, err)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		populate(v.Index(0), text, err)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			populate(v.Field(i), text, err)
		}
	}
}

func TestEveryTextOfTheCellStaysText(t *testing.T) {
	const markup = "\"'><marquee>&/x `<marquee>`\nrun: strake <marquee>"
	for _, err := range []error{nil, errs.New(errs.Unavailable, "", "%s", markup).WithHint("%s", markup), errs.New(errs.PermissionDenied, "", "%s", markup).WithHint("%s", markup)} {
		f := &fixed{}
		populate(reflect.ValueOf(f).Elem(), markup, err)
		site := f.site(t)
		if page := request(site, "GET", "/").Body.String(); strings.Contains(page, "<marquee") || !strings.Contains(page, "Size of volumes") {
			t.Errorf("a tenant's overview with error %v:\n%s", err, page)
		}
		f.Cell.Tenant = ""
		for _, path := range paths {
			for _, query := range []string{"", "?q=%22%3E%3Cmarquee%3E", "?domain=%22%3E%3Cmarquee%3E"} {
				w := request(site, "GET", path+query)
				if page := w.Body.String(); w.Code != http.StatusOK || strings.Contains(page, "<marquee") || !strings.Contains(page, "&lt;marquee&gt;") {
					t.Errorf("%s%s with error %v: status %d, want 200 and the text escaped:\n%s", path, query, err, w.Code, page)
				}
			}
		}
	}
}

// largeCell has 1,000 servers of 12 devices, an hour of history, and 10,000 of everything else.
func largeCell(domain func(server int) string) *fixed {
	f := &fixed{}
	populate(reflect.ValueOf(f).Elem(), "some-name", nil)
	s := &f.Cell
	s.Tenant, s.Tenants.Value, s.Policies.Value = "", slices.Repeat(s.Tenants.Value, 10000), slices.Repeat(s.Policies.Value, 10000)
	s.Access.Value, s.Audit.Value, s.Checkpoints.Value = slices.Repeat(s.Access.Value, 10000), slices.Repeat(s.Audit.Value, 1000), slices.Repeat(s.Checkpoints.Value, 10000)
	one := s.Servers.Value[0]
	one.Devices, s.Servers.Value = slices.Repeat(one.Devices, 12), nil
	for i := range 1000 {
		one.ID, one.Domain, one.State = uint64(i+1), domain(i), "up"
		s.Servers.Value = append(s.Servers.Value, one)
	}
	point := watch.Point{}
	for n := range uint32(20) {
		point.Classes = append(point.Classes, watch.ClassLoad{Name: fmt.Sprint("class-", n), Number: n, Traffic: watch.Traffic{Read: 1e9, Ops: 1e4}, QueueP99: 1e6, DeviceP99: 1e5})
	}
	for range 3600 {
		point.At = s.Load.Value.Latest().At.Add(time.Second)
		s.Load.Value.History = append(s.Load.Value.History, point)
	}
	s.Volumes.Value, s.Scrub.Value = slices.Repeat(s.Volumes.Value, 10000), slices.Repeat(s.Scrub.Value, 12000)
	s.Jobs.Value.List, s.Rebuild.Value.Waiting = slices.Repeat(s.Jobs.Value.List, 10000), slices.Repeat(s.Rebuild.Value.Waiting, 10000)
	s.Events.Value, f.Sets = slices.Repeat(s.Events.Value, watch.MaxEvents), slices.Repeat(f.Sets, 10000)
	return f
}

func TestPagesOfALargeCellStaySmall(t *testing.T) {
	const limit = 450 << 10 // uncompressed; the assets must fit in the rest of 500 KiB
	for name, domain := range map[string]func(int) string{
		"racks of 42":     func(i int) string { return fmt.Sprintf("zone%d/rack%d/host%d", i/250, i/42, i) },
		"no racks":        func(i int) string { return fmt.Sprint("host", i) },
		"a rack per host": func(i int) string { return fmt.Sprintf("zone%d/rack%d/host%d", i/2, i, i) },
	} {
		site := largeCell(domain).site(t)
		for _, path := range append(paths, "/performance?range=1h") {
			if w := request(site, "GET", path); w.Code != http.StatusOK || w.Body.Len() > limit {
				t.Errorf("%s, %s: status %d and %d bytes, want 200 and at most %d", name, path, w.Code, w.Body.Len(), limit)
			}
		}
	}
}

func TestListsArePagedAndFiltered(t *testing.T) {
	f := &fixed{}
	for i := range 120 {
		f.Cell.Volumes.Value = append(f.Cell.Volumes.Value, client.VolumeInfo{Name: fmt.Sprintf("vol-%03d", i), Class: []string{"training", "inference"}[i%2]})
	}
	site := f.site(t)
	for query, want := range map[string]string{
		"":                        "1–50 of 120 Next",
		"?page=2":                 "51–100 of 120 Previous Next",
		"?page=99":                "101–120 of 120 Previous",
		"?page=-1":                "1–50 of 120",
		"?page=two":               "1–50 of 120",
		"?q=+INFERENCE+&page=2":   "51–60 of 60",
		"?q=inference+vol-11":     "5 volumes",
		"?q=no+such+volume&page=": "No volume matches",
	} {
		if got := textOf(request(site, "GET", "/volumes"+query).Body.String()); !strings.Contains(got, want) {
			t.Errorf("%s: want %q in %s", query, want, got)
		}
	}
	if page := request(site, "GET", "/volumes?q=inference").Body.String(); !strings.Contains(page, `href="?page=2&amp;q=inference"`) {
		t.Errorf("the link to the next page drops the filter:\n%s", page)
	}
}

func TestRacksSumTheirServersAndProblemsComeFirst(t *testing.T) {
	var servers []server
	for i, spec := range []string{"a/rack10/h1 up up", "a/rack2/h2 up up", "a/rack2/h3 up dead", "b/rack1/h4 up limping", "b/rack1/h5 down down", "h6 up up"} {
		words := strings.Fields(spec)
		devices := []client.DeviceInfo{{State: words[2], TotalBytes: 100, UsedBytes: 10, ReservedBytes: 5, OtherBytes: 10}}
		servers = append(servers, serverOf(client.ServerInfo{ID: uint64(i), Domain: words[0], State: words[1], Devices: devices}, watch.Load{}))
	}
	var got []string
	racks := racksOf(servers)
	for _, r := range append(racks, zonesOf(racks)...) {
		got = append(got, fmt.Sprintf("%s %d/%d %d/%d", r.Name, r.Troubled, r.Servers, r.Space.Taken(), r.Space.Total))
	}
	want := []string{"b/rack1 2/2 50/200", " 0/1 25/100", "a/rack2 0/2 25/100", "a/rack10 0/1 25/100", " 0/1 25/100", "a 0/3 50/200", "b 2/2 50/200"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestJobsShowTheirOwnRateOrElseTheirTenants(t *testing.T) {
	f, reserved, served := &fixed{}, client.Rate{Bytes: 4 << 30}, client.Rate{Bytes: 3 << 30}
	f.Cell.Jobs.Value.List = []client.Reservation{
		{Job: "anonymous", Class: "training", Rate: reserved, Served: served},
		{Job: "resting", Class: "training", Rate: reserved, Stall: time.Second},
		{Job: "named", Class: "training", Rate: reserved, Served: served, Bound: true, Delivered: client.Rate{Bytes: 1 << 30}, Stall: 90 * time.Second},
	}
	const want = "named default training 4 GiB/s 1 GiB/s 1 min 30 s 0 s resting default training 4 GiB/s 0 B/s * 1 s 0 s " +
		"anonymous default training 4 GiB/s 3 GiB/s * – 0 s"
	if got := textOf(request(f.site(t), "GET", "/jobs").Body.String()); !strings.Contains(got, want) {
		t.Errorf("want %q in %s", want, got)
	}
}

func TestRepairShowsTheTimeLeft(t *testing.T) {
	f := &fixed{}
	f.Cell.Rebuild = watch.Reading[client.RebuildInfo]{At: time.Now(), Value: client.RebuildInfo{LostShards: 2, LostBytes: 1 << 30, Running: 1, ETASeconds: 200}}
	f.Cell.Scrub = watch.Reading[[]client.ScrubInfo]{At: time.Now(), Value: []client.ScrubInfo{{Running: true, ETASeconds: 7260}, {Running: true, ETASeconds: 5}, {}}}
	got := textOf(request(f.site(t), "GET", "/repair").Body.String())
	for _, want := range []string{"Rebuild running Time left 3 min 20 s To rebuild 2 shards, 1 GiB", "Scrub running Time left 2 h 1 min Running on 2 of 3 devices"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in %s", want, got)
		}
	}
}

func TestCommandsInAdviceAreSetAsCode(t *testing.T) {
	for message, want := range map[string]string{
		"remove it: strake server rm 3 --yes\nor wait": "remove it: [strake server rm 3 --yes]\nor wait",
		"run `strake status` or `strake top` now":      "run [strake status] or [strake top] now",
		"strake rebuild status":                        "[strake rebuild status]",
		"upgrade strake first":                         "upgrade strake first",
	} {
		got := ""
		for _, s := range spans(message) {
			if s.Code {
				s.Text = "[" + s.Text + "]"
			}
			got += s.Text
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWithoutAPasswordOnlyLoopbackNamesAndReadsAreServed(t *testing.T) {
	site := guard((&fixed{}).site(t), Config{})
	for line, want := range map[string]int{
		"GET http://127.0.0.1:7480/":                   200,
		"GET http://LocalHost:9000/events":             200, // through an SSH tunnel
		"HEAD http://[::1]:7480/":                      200,
		"GET http://localhost/assets/console.css":      200,
		"GET http://localhost/nothing":                 404,
		"GET http://localhost/topology/7":              404,
		"GET http://localhost/assets/..%2ftemplates":   400,
		"POST http://localhost/":                       405,
		"GET http://localhost/volumes/":                302,
		"GET http://localhost/events/":                 302,
		"DELETE http://localhost/volumes/v":            405,
		"GET http://rebound.example:7480/":             403,
		"GET http://127.0.0.1.rebound.example/":        403,
		"GET http://localhost.example/assets/logo.svg": 403,
	} {
		method, url, _ := strings.Cut(line, " ")
		if w := request(site, method, url); w.Code != want || w.Header().Get("Content-Security-Policy") == "" {
			t.Errorf("%s: status %d and headers %v, want %d and a policy", line, w.Code, w.Header(), want)
		}
	}
}
