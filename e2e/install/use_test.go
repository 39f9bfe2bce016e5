package install

import (
	"os"
	"path/filepath"
	"strings"

	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

// useCell starts a cell from an installed binary, stores a file in it and reads
// it back with two servers down. The script more runs while all are up.
func (u *user) useCell(binary, more string) {
	u.t.Helper()
	c := testcell.New(u.t, localcell.Options{Binary: binary})
	shell := `export STRAKE_CELL=` + c.Cell + ` PATH="` + filepath.Dir(binary) + `:$PATH"` + "\n"
	u.sh(shell + `
		head -c 9000000 /dev/urandom >data
		strake volume create demo --size 64MiB
		strake volume import demo data
		strake snapshot create demo@v1
		` + more)
	must(u.t, c.Chunkds[1].Kill())
	must(u.t, c.Chunkds[4].Kill())
	u.sh(shell + `strake volume export demo@v1 - --bytes 9000000 | cmp - data`)
}

// checkFiles checks an installation in dir whose units must start prefix/bin/strake.
func (u *user) checkFiles(dir, prefix string) {
	u.t.Helper()
	units, err := os.ReadDir(filepath.Join("..", "..", "deploy", "systemd"))
	must(u.t, err)
	for _, unit := range units {
		text, err := os.ReadFile(filepath.Join(dir, "lib/systemd/system", unit.Name()))
		must(u.t, err)
		if strings.HasSuffix(unit.Name(), ".service") && !strings.Contains(string(text), "ExecStart="+prefix+"/bin/strake ") {
			u.t.Errorf("%s does not start %s/bin/strake:\n%s", unit.Name(), prefix, text)
		}
	}
	u.sh(`cd "` + dir + `"
		zgrep -q -e --size share/man/man1/strake-volume-create.1*
		ls share/man/man1/strake.1* share/zsh/*/_strake share/fish/vendor_completions.d/strake.fish
		ls lib/sysusers.d/strake.conf lib/udev/rules.d/61-strake.rules share/doc/strake/docs/guides/install.md
		ls share/strake/dashboards/overview.json share/doc/strake/docs/runbook.md
		ls share/doc/strake/docs/images/cell.svg share/doc/strake/examples/tutorial/make_images.py
		for helper in mount.strake mount.fuse.strake; do sbin/$helper runs:/ /mnt -fv -o ro | grep -e --read-only; done
		grep -q cockroachdb/pebble share/doc/strake/THIRD_PARTY_NOTICES
		grep -x "## $(bin/strake version | cut -d' ' -f2)" share/doc/strake/CHANGELOG.md
		(source share/bash-completion/completions/strake && complete -p strake)
		bin/strake config check --config share/strake/strake.toml
		sed -E 's/^#([a-z-]+ = )/\1/' share/strake/strake.toml >"$HOME/uncommented.toml"
		bin/strake config check --config "$HOME/uncommented.toml"
		bin/strake version | grep "$(git -C "$HOME/origin.git" rev-parse HEAD)"`)
}
