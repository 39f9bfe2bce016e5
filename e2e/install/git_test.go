package install

import (
	"path/filepath"
	"testing"
)

func TestInstallFromAGitURLAndBuildAProgramAgainstIt(t *testing.T) {
	u := newUser(t)
	u.sh(documented(t, "install.md", "From source"))
	prefix := filepath.Join(u.home, ".local")
	u.checkFiles(prefix, prefix)

	u.sh(`make -C strake install DESTDIR="$HOME/staging area" PREFIX=/opt/strake`)
	u.checkFiles(filepath.Join(u.home, "staging area/opt/strake"), "/opt/strake")
	u.sh(`test -z "$(git -C strake status --porcelain)"; rm -rf strake`)

	// A private module cache keeps the temporary repository out of the real one,
	// which serves as the first proxy for the dependencies.
	u.sh(`
		export GOPROXY="file://$GOMODCACHE/cache/download,$(go env GOPROXY)" GOMODCACHE="$HOME/modules" GOSUMDB=off
		mkdir trainer && cd trainer
		cp "$CHECKOUT/e2e/install/testdata/trainer.go" .
		` + documented(t, "go-client.md", "Add it to your module") + `
		grep 'replace strake => git.example.com/storage/strake.git v0.0.0-' go.mod`)
	u.useCell(filepath.Join(prefix, "bin/strake"), `
		trainer/trainer "written from Go"
		test "$(strake volume export from-go - --bytes 15)" = "written from Go"`)
}
