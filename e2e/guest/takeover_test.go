package guest_test

import (
	"strings"
	"testing"
)

// takeovers replaces the processes of mounts under programs, as root and as a user who needs fusermount3. Each scene has a cell of its own.
func (m *machine) takeovers(t *testing.T) {
	m.install(t, "ctl/commands/datasetcmd/testdata/takeover.py", "/scenes")
	m.install(t, "e2e/guest/testdata/in_flight.py", "/scenes")
	m.sh(t, addUser)
	scenes := []struct{ name, script string }{
		{"requests in flight", `as python3 /scenes/in_flight.py`},
		{"files, maps and locks", `as python3 /scenes/takeover.py restart_keeps_files_maps_and_locks`},
		{"restarts under load", `as python3 /scenes/takeover.py restarts_under_load`},
		{"a crash with open files", `as python3 /scenes/takeover.py crash_of_a_file_system`},
		{"unmounting", `as python3 /scenes/takeover.py unmounting_ends_the_standby`},
	}
	for _, user := range []string{"root", "user"} {
		for _, scene := range scenes {
			t.Run(user+"/"+scene.name, func(t *testing.T) {
				cell := newCell(t)
				strake(t, cell, "fs", "create", "runs", "--size", "1GiB")
				variables := "export USER=" + user + " STRAKE_CELL=" + strings.ReplaceAll(cell.Cell, "127.0.0.1", "localhost")
				m.sh(t, variables+beginScene+scene.script)
			})
		}
	}
}

const addUser = `
echo 'user:x:1000:1000::/tmp/user:/bin/bash' >>/etc/passwd
install -d -o 1000 -g 1000 /tmp/user
chmod 666 /dev/fuse
`

// A scene may take the network down, but the user has no right to mount.
const beginScene = `
uid=$(id -u $USER) HOME=$(eval echo ~$USER) work=$(mktemp -d)
as() { setpriv --reuid $uid --regid $uid --clear-groups --inh-caps +net_admin --ambient-caps +net_admin "$@"; }
end_scene() {
	for dir in $work/{a,b}; do
		if is_mounted $dir; then as fusermount3 -uz $dir; fi
	done
}
trap end_scene EXIT
chown $uid $work
cd $work
`
