//go:build chromium

package console

import (
	"encoding/json"
	"flag"
	"os"
	"testing"
	"time"

	"strake/ctl/bench/localcell"
)

var (
	strake      = flag.String("strake", "../../bin/strake", "the command")
	screenshots = flag.String("screenshots", "", "save screenshots in this directory")
	warm        = flag.Duration("warm", 150*time.Second, "how long the load runs before the screenshots")
)

// patience bounds every wait.
const patience = 2 * time.Minute

// paths has a URL of each page that exists in every cell.
var paths = []string{"/", "/performance", "/jobs", "/topology", "/topology/1", "/volumes", "/datasets", "/repair", "/events",
	"/checkpoints", "/backups", "/tenants", "/access", "/audit"}

func TestMain(m *testing.M) {
	os.Unsetenv("STRAKE_CONFIG")
	os.Setenv("STRAKE_CREDENTIALS", "none")
	m.Run()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// spawn runs a command that serves a console, and returns the URL that it prints.
func spawn(t *testing.T, c *localcell.Cluster, args ...string) (*localcell.Process, string) {
	t.Helper()
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	p, err := c.Spawn(args[0], localcell.Program{Binary: *strake, Args: append(args, "--listen", "127.0.0.1:0", "-o", "json"), Stdout: w})
	w.Close()
	must(t, err)
	var printed struct{ Console string }
	must(t, json.NewDecoder(r).Decode(&printed))
	return p, printed.Console
}
