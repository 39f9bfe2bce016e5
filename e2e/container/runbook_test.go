package container_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"strake/e2e/container"
)

// runbookBlock returns the first shell block under a heading of the disaster recovery manual.
func runbookBlock(t *testing.T, heading string) string {
	page, err := os.ReadFile("../../docs/guides/disaster-recovery.md")
	must(t, err)
	m := regexp.MustCompile("(?s)# " + heading + "\n.*?```sh\n(.*?)```").FindSubmatch(page)
	if m == nil {
		t.Fatalf("the manual has no commands under %q", heading)
	}
	return strings.NewReplacer("/etc/strake/s3", container.StoreCredentials, "--every 30m", "--every 3s",
		" --encryption-key /etc/strake/archive.key", "").Replace(string(m[1]))
}

// shell runs a script on the host, in which strake is the command in a metadata server's container.
func shell(t *testing.T, c *container.Cell, script string) string {
	t.Helper()
	const prelude = `set -eo pipefail
strake() { docker exec $stdin -e AWS_SHARED_CREDENTIALS_FILE=` + container.StoreCredentials + ` "$node" /strake "$@"; }
`
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "bash", "-c", prelude+script)
	cmd.Env, cmd.Dir, cmd.Stderr = append(os.Environ(), "stdin=", "node="+c.Metas[0].Container()), t.TempDir(), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v: %s%s", script, err, out, &stderr)
	}
	return string(out)
}

// TestRunbookRestoresALostCell runs the commands of docs/guides/disaster-recovery.md.
func TestRunbookRestoresALostCell(t *testing.T) {
	images(t)
	store, err := stage.engine.StartStore(t.Context(), t.TempDir())
	must(t, err)
	small := container.Options{Meta: 1, Chunkds: 3}
	const content = "strake volume export train - | sha256sum; strake volume export lab/weights@v1 - | sha256sum; strake volume export lab/weights - | sha256sum\n"
	var before string
	lost := t.Run("the cell that is lost", func(t *testing.T) { // its containers and volumes end with it
		c := start(t, small)
		store.Attach(t.Context(), c)
		before = shell(t, c, `
fill() { head -c "$1" /dev/urandom | stdin=-i strake volume import "${@:2}" - >/dev/null; }
fill 20M train --create
fill 3M lab/weights --create; strake tag create lab/weights@v1 >/dev/null
sleep 1 # the next tag is newer by the clock
fill 1M lab/weights --yes; strake tag create lab/weights@v2 >/dev/null
`+content)
		shell(t, c, runbookBlock(t, "Back up the data")+`
strake archive create lab/weights@v2 s3://backup/cell1
strake archive create lab/weights@v1 s3://backup/cell1 --evict`)
		c.Eventually("the policy has archived a snapshot", func() bool { return strings.Contains(shell(t, c, "strake policy ls -o json"), "archived_at") }, nil)
	})
	if !lost {
		return
	}
	c := start(t, small)
	store.Attach(t.Context(), c)
	for range 2 { // the second run skips everything
		t.Log(shell(t, c, runbookBlock(t, "Restore a lost cell")))
	}
	if after := shell(t, c, content); after != before {
		t.Errorf("the new cell has\n%sthe lost one had\n%s", after, before)
	}
}
