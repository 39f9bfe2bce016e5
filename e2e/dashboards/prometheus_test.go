package dashboards

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"strake/ctl/bench/localcell"
	"strake/internal/porttest"
	"strake/internal/skiptest"
)

var (
	wanted = flag.Bool("dashboards", false, "run the queries against Prometheus")
	strake = flag.String("strake", "", "the command")

	labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	legendLabel = regexp.MustCompile(`{{(\w+)}}`)
)

// mayBeZero are the panels that count trouble which the test does not cause, or which may pass
// between two scrapes. All others must show a value above zero.
var mayBeZero = []string{
	"Metadata servers unreachable", "Error budget burn rate", "Queued I/Os", "Time held back by a limit", "Refused requests",
	"Limping", "Draining", "Dead", "Queued I/Os: ten longest queues", "Read cache hit rate: ten lowest", "Network: ten busiest",
	"Segments at risk", "Lost segments", "Bad shards", "No rebuild target", "Rebuild time left", "Left to rebuild", "Scrub age and delay",
	"Corrupt shards found: ten worst", "Garbage collection", "Live data and garbage", "Hedged and degraded reads", "Failed requests by job",
}

// TestEveryQueryHasData runs a job, a scrub and a rebuild under two Prometheus servers: one with
// the defaults, and one with native histograms, which drops the classic buckets.
func TestEveryQueryHasData(t *testing.T) {
	if !*wanted {
		skiptest.RunBy(t, "test-dashboards")
	}
	if _, err := exec.LookPath("prometheus"); err != nil {
		skiptest.Missing(t, "prometheus is not installed (Debian package prometheus)")
	}
	s := startSite(t)
	servers := []*prometheus{startPrometheus(s, "default"), startPrometheus(s, "native", "--enable-feature=native-histograms")}
	awaitAll := func(expr string) {
		for _, p := range servers {
			await(t, p.name+": "+expr, func() error { return p.hasData(expr, "", true) })
		}
	}
	s.train()
	awaitAll(fmt.Sprintf(`count(count_over_time(up{job="strake"}[1m]) > 1 and up == 1) == %d`, len(s.targets)))
	s.run("scrub start")
	awaitAll(`strake_scrub_finished_timestamp_seconds`)
	device := s.killServer()
	awaitAll(`strake_cell_segments{state="degraded"} and on () ALERTS{alertname="StrakeServerDown"}`)
	s.run(fmt.Sprintf("device replace %d --yes", device))

	for _, p := range servers {
		queries := 0
		for _, d := range load(t) {
			values := p.variables(t, d)
			for _, panel := range d.Panels {
				for _, target := range panel.Targets {
					expr := expand(target.Expr, values)
					await(t, fmt.Sprintf("%s: %s: %s: %s", p.name, d.Title, panel.Title, expr), func() error {
						return p.hasData(expr, target.LegendFormat, !slices.Contains(mayBeZero, panel.Title))
					})
					queries++
				}
			}
		}
		p.checkRules(t)
		t.Logf("%s: %d queries have data", p.name, queries)
	}
	// Each device takes 100 µs for an I/O.
	must(t, servers[0].hasData(`histogram_quantile(0.5, sum by (le) (strake_service_seconds_bucket{class="training"})) > 0.0001 < 1`, "", true))
	must(t, servers[1].hasData(`histogram_quantile(0.5, sum(strake_service_seconds{class="training"})) > 0.0001 < 1`, "", true))
}

type prometheus struct {
	name, address string
	started       time.Time
}

// startPrometheus starts a server whose only settings are its targets, the rules and short intervals.
func startPrometheus(s *site, name string, flags ...string) *prometheus {
	t, dir := s.t, s.t.TempDir()
	rules, err := filepath.Abs("../../deploy/alerts/strake.rules.yml")
	must(t, err)
	config := fmt.Sprintf(`global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs:
  - {job_name: strake, static_configs: [{targets: ["%s"]}]}
  - {job_name: dcgm, static_configs: [{targets: [%q]}]}
`, rules, strings.Join(s.targets, `", "`), s.gpus)
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o644))
	address, err := porttest.Reserve(t)
	must(t, err)
	p, err := s.Spawn("prometheus-"+name, localcell.Program{Binary: "prometheus", Args: append(flags, "--web.listen-address="+address,
		"--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+filepath.Join(dir, "data"))})
	must(t, err)
	t.Cleanup(func() { _ = p.Kill() }) // before its directory is removed
	return &prometheus{name: name, address: address, started: time.Now()}
}

func (p *prometheus) get(path string, params url.Values, data any) error {
	r, err := http.Get("http://" + p.address + "/api/v1/" + path + "?" + params.Encode())
	if err != nil {
		return err
	}
	defer r.Body.Close()
	reply := struct {
		Error    string
		Warnings []string
		Data     any
	}{Data: data}
	if err := json.NewDecoder(r.Body).Decode(&reply); err != nil || reply.Error != "" || len(reply.Warnings) > 0 {
		return fmt.Errorf("%s: %s %q: %v", r.Status, reply.Error, reply.Warnings, err)
	}
	return nil
}

// hasData requires a finite value since the start, in a series with the labels of the legend.
func (p *prometheus) hasData(expr, legend string, positive bool) error {
	var data struct {
		Result []struct {
			Metric map[string]string
			Values [][2]any
		}
	}
	err := p.get("query_range", url.Values{"query": {expr}, "step": {"1"},
		"start": {p.started.Format(time.RFC3339)}, "end": {time.Now().Format(time.RFC3339)}}, &data)
	if err != nil {
		return err
	}
	for _, series := range data.Result {
		for _, m := range legendLabel.FindAllStringSubmatch(legend, -1) {
			if series.Metric[m[1]] == "" {
				return fmt.Errorf("the legend has %s, and the series %v has not", m[0], series.Metric)
			}
		}
		for _, sample := range series.Values {
			if v, err := strconv.ParseFloat(sample[1].(string), 64); err == nil && !math.IsNaN(v) && !math.IsInf(v, 0) && (v > 0 || !positive) {
				return nil
			}
		}
	}
	return fmt.Errorf("no value in %d series", len(data.Result))
}

// variables runs a dashboard's variable queries, and selects all of their values as Grafana does.
func (p *prometheus) variables(t *testing.T, d dashboard) map[string]string {
	values := map[string]string{"__rate_interval": "5m"}
	for _, v := range d.Templating.List {
		if v.Type != "query" {
			continue
		}
		m := labelValues.FindStringSubmatch(expand(v.Query, values))
		if m == nil {
			t.Fatalf("%s: the query of $%s is not label_values(SERIES, LABEL)", d.Title, v.Name)
		}
		var list []string
		if err := p.get("label/"+m[2]+"/values", url.Values{"match[]": {m[1]}}, &list); err != nil || len(list) == 0 {
			t.Fatalf("%s: $%s has no values: %v", d.Title, v.Name, err)
		}
		for i := range list {
			if v.Regex != "" {
				list[i] = regexp.MustCompile(strings.Trim(v.Regex, "/")).FindStringSubmatch(list[i])[1]
			}
			list[i] = strings.ReplaceAll(regexp.QuoteMeta(list[i]), `\`, `\\`)
		}
		values[v.Name] = "(" + strings.Join(list, "|") + ")"
	}
	return values
}

func expand(text string, values map[string]string) string {
	return variable.ReplaceAllStringFunc(text, func(name string) string { return values[name[1:]] })
}

// checkRules requires that every alert and recording rule evaluates on the cell's real series.
func (p *prometheus) checkRules(t *testing.T) {
	var data struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	err := p.get("rules", nil, &data)
	for _, g := range data.Groups {
		for _, r := range g.Rules {
			if r.Health != "ok" {
				err = errors.Join(err, fmt.Errorf("%s: the rule %s is %s: %s", p.name, r.Name, r.Health, r.LastError))
			}
		}
	}
	must(t, err)
}
