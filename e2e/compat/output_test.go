package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// queries are commands whose exit codes and JSON output scripts depend on. The
// last ones fail.
var queries = []string{
	"status", "server ls", "volume ls", "volume ls --removed", "volume show clone", "snapshot ls base",
	"snapshot show base@v1", "snapshot diff base@first base@v1", "tag ls base", "tag verify base@v1",
	"class ls", "class show nightly", "explain volume base", "events", "rebuild status", "rebalance status",
	"config show", "config check", "version",
	"volume show missing", "volume create base --size 1MiB", "volume create", "snapshot show base@missing",
}

// outputs runs the queries and returns, for each, its exit code, its error kind
// and the path and type of every JSON value.
func (c *cell) outputs(binary string) map[string][]string {
	all := map[string][]string{}
	for _, query := range queries {
		result := c.try(binary, query+" -o json")
		text := result.Stdout
		if text == "" {
			text = result.Stderr
		}
		var value any
		if err := json.NewDecoder(strings.NewReader(text)).Decode(&value); err != nil {
			c.t.Fatalf("%s -o json: %v\n%s", query, err, text)
		}
		facts := append(shape("", value), fmt.Sprint("exit code ", result.Code))
		slices.Sort(facts)
		all[query] = slices.Compact(facts)
	}
	return all
}

func shape(path string, value any) (facts []string) {
	switch value := value.(type) {
	case nil:
		return nil
	case map[string]any:
		for key, v := range value {
			facts = append(facts, shape(path+"."+key, v)...)
		}
	case []any:
		for _, v := range value {
			facts = append(facts, shape(path+"[]", v)...)
		}
	case string:
		if strings.HasSuffix(path, ".kind") {
			facts = append(facts, path+" = "+value)
		}
	}
	return append(facts, fmt.Sprintf("%s of type %T", path, value))
}

// remember runs a query with the release. The check that it returns runs it with the
// working tree, whose JSON output must have the same values, except under the volatile keys.
func (c *cell) remember(query string, volatile ...string) (check func()) {
	c.t.Helper()
	output := func(binary string) (value any) {
		must(c.t, json.Unmarshal([]byte(c.run(binary, "%s -o json", query)), &value))
		return value
	}
	want := output(c.old)
	return func() {
		for _, change := range changes("", output(c.current), want, volatile) {
			c.t.Errorf("`%s -o json` changed with the upgrade: %s", query, change)
		}
	}
}

// changes describes each place where two JSON values differ. The value got may have more keys.
func changes(path string, got, want any, volatile []string) (list []string) {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for key, value := range want {
				if !slices.Contains(volatile, key) {
					list = append(list, changes(path+"."+key, got[key], value, volatile)...)
				}
			}
			return list
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			for i := range want {
				list = append(list, changes(fmt.Sprintf("%s[%d]", path, i), got[i], want[i], volatile)...)
			}
			return list
		}
	default:
		if got == want {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, and was %v", path, got, want)}
}

// transient are JSON values that appear only while a server has a measurement or a remark.
var transient = []string{".capacity", ".note", ".problems[]"}

// compareOutputs checks that the current outputs have all values of the old ones, except some that may be absent.
func (c *cell) compareOutputs(setup string, old, current map[string][]string, absent ...string) {
	c.t.Helper()
	for _, query := range queries {
		for _, fact := range old[query] {
			optional := slices.ContainsFunc(slices.Concat(transient, absent), func(key string) bool { return strings.Contains(fact, key) })
			if !optional && !slices.Contains(current[query], fact) {
				c.t.Errorf("with %s, `%s -o json` lacks the release's %s", setup, query, fact)
			}
		}
	}
}
