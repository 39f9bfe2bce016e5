package dashboards

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// dashboard is the part of Grafana's JSON model that the tests read.
type dashboard struct {
	UID, Title string
	Templating struct {
		List []struct{ Type, Name, Query, Regex string }
	}
	Panels []struct {
		ID                 int
		Title, Description string
		Datasource         struct{ UID string }
		GridPos            struct{ X, Y, W, H int }
		FieldConfig        struct{ Defaults struct{ Unit string } }
		Targets            []struct{ Expr, LegendFormat string }
	}
}

var variable = regexp.MustCompile(`\$(\w+)`)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T) (list []dashboard) {
	paths, err := filepath.Glob("../../deploy/dashboards/*.json")
	must(t, err)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		must(t, err)
		var d dashboard
		if err := json.Unmarshal(text, &d); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		list = append(list, d)
	}
	if len(list) < 5 {
		t.Fatalf("found only %q", paths)
	}
	return list
}

func TestPanelsAreCompleteAndDoNotOverlap(t *testing.T) {
	uids := map[string]bool{"": true}
	for _, d := range load(t) {
		if uids[d.UID] {
			t.Errorf("%s: the uid %q is empty or taken", d.Title, d.UID)
		}
		uids[d.UID] = true
		defined := map[string]bool{"__rate_interval": true}
		for _, v := range d.Templating.List {
			defined[v.Name] = true
		}
		for i, p := range d.Panels {
			if p.Title == "" || p.Description == "" || p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 || p.Datasource.UID != "${datasource}" {
				t.Errorf("%s: panel %q lacks a title, description, unit, query or the data source variable", d.Title, p.Title)
			}
			for _, other := range d.Panels[:i] {
				if a, b := p.GridPos, other.GridPos; p.ID == other.ID || a.X < b.X+b.W && b.X < a.X+a.W && a.Y < b.Y+b.H && b.Y < a.Y+a.H {
					t.Errorf("%s: %q and %q share an id or a place", d.Title, p.Title, other.Title)
				}
			}
			for _, target := range p.Targets {
				for _, m := range variable.FindAllStringSubmatch(target.Expr, -1) {
					if !defined[m[1]] {
						t.Errorf("%s: %q uses %s, which is not defined", d.Title, p.Title, m[0])
					}
				}
			}
		}
	}
}
