package install

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

var (
	enabled = flag.Bool("install", false, "build, install and use the packages")
	arches  = flag.String("arches", "", "architectures to package, including this machine's (default: only this machine's)")
)

const exampleURL = "https://git.example.com/storage/strake.git"

// user is someone with an empty home directory and access to the repository.
type user struct {
	t    *testing.T
	home string
	env  []string
}

func newUser(t *testing.T, tools ...string) *user {
	t.Helper()
	if !*enabled {
		skiptest.RunBy(t, "test-install")
	}
	for _, tool := range append(tools, "git", "make") {
		if _, err := exec.LookPath(tool); err != nil {
			skiptest.Missing(t, "%v", err)
		}
	}
	u := &user{t: t, home: t.TempDir()}
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "MAKE") && !strings.HasPrefix(v, "STRAKE_") && !strings.HasPrefix(v, "GIT_") {
			u.env = append(u.env, v)
		}
	}
	// Keep Go's caches, and compile as `make build` does so that they are warm.
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOENV"} {
		u.env = append(u.env, name+"="+strings.TrimSpace(u.sh("go env "+name)))
	}
	u.env = append(u.env, "HOME="+u.home, "CGO_ENABLED=0", "GOFLAGS=-trimpath -modcacherw")
	u.publish()
	return u
}

// publish commits the working tree to a repository and makes exampleURL refer to it.
func (u *user) publish() {
	checkout, err := filepath.Abs(filepath.Join("..", ".."))
	must(u.t, err)
	u.env = append(u.env, "CHECKOUT="+checkout)
	u.sh(`
		git config --global user.name test
		git config --global user.email test@example.com
		git config --global protocol.allow never
		git config --global protocol.file.allow always
		git config --global --add "url.file://$HOME/origin.git.insteadOf" ` + exampleURL + `
		git config --global --add "url.file://$HOME/origin.git.insteadOf" ` + strings.TrimSuffix(exampleURL, ".git") + `
		git init -q --bare -b main origin.git
		git --git-dir=origin.git --work-tree="$CHECKOUT" add -A
		git --git-dir=origin.git --work-tree="$CHECKOUT" commit -q -m "working tree"`)
}

// sh runs a script in the home directory and returns its output.
func (u *user) sh(script string) string {
	u.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(u.t.Context(), "bash", "-euo", "pipefail", "-xc", script)
	cmd.Dir, cmd.Env, cmd.Stderr = u.home, u.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		u.t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	return string(out)
}

// documented returns the first sh block under a heading of a guide.
func documented(t *testing.T, guide, heading string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "guides", guide))
	must(t, err)
	block := regexp.MustCompile("(?s)\n## " + heading + "\n.*?```sh\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("%s has no sh block under %q", guide, heading)
	}
	return string(block[1])
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
