package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
)

func TestTheLibraryLoadsTheSameConfigurationAsTheCommand(t *testing.T) {
	const everyKey = `cell = ["a:1", "b:1"]
class = "bulk"
tenant = "vision"
credentials = "~/login"
trusted-fabric = "yes"
rdma = "off"
rdma-device = "mlx5_0"
rdma-memory = "1G"
rdma-pkey = 0x8001
[meta]
dir = "/data"`
	type variables = map[string]string
	for name, test := range map[string]struct {
		file string
		env  variables
		cell string
		kind errs.Kind
	}{
		"nothing":             {env: variables{"credentials": "none"}, cell: DefaultCell},
		"a file":              {file: everyKey, cell: "a:1,b:1"},
		"a file from Windows": {file: "\ufeffcell = 'a:1'\r\n", cell: "a:1"},
		"a login":             {env: variables{"credentials": "~/login"}, cell: "saved:1"},
		"variables over a file": {file: everyKey, cell: "c:1", env: variables{"cell": ` "c:1" `, "tenant": "speech", "job": "j",
			"class": "inference", "credentials": "relative", "trusted-fabric": "off", "rdma": "auto", "rdma-memory": "64M"}},
		"a missing file": {env: variables{"config": "no-such-file"}, kind: errs.NotFound},
		"bad syntax":     {file: "cell = a:1", kind: errs.InvalidArgument},
		"an unknown key": {file: "cel = 'a:1'", kind: errs.InvalidArgument},
		"a bad switch":   {file: "trusted-fabric = 'maybe'", kind: errs.InvalidArgument},
		"a bad RDMA key": {file: "rdma-pkey = 'x'", kind: errs.InvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			useHome(t, test.file, test.env)
			library, libraryErr := client.LoadConfig(t.Context())

			a := &App{Out: io.Discard, Err: io.Discard}
			root := a.root()
			root.SetContext(t.Context())
			commandErr := a.prepare(root)
			if errs.KindOf(libraryErr) != test.kind || errs.KindOf(commandErr) != test.kind {
				t.Fatalf("the library returns %v and the command %v, want the kind %s", libraryErr, commandErr, test.kind.String())
			}
			if test.kind != errs.OK {
				return
			}
			if got, want := settingsOf(library), settingsOf(a.ClientConfig()); got != want || library.Addresses != test.cell {
				t.Errorf("want the cell %s in both:\nlibrary %scommand %s", test.cell, got, want)
			}
		})
	}
}

// useHome gives a test a configuration file, a saved login, no agent, and only the given settings.
func useHome(t *testing.T, file string, settings map[string]string) {
	home := t.TempDir()
	err := os.CopyFS(home, fstest.MapFS{
		"strake.toml":                {Data: []byte(file)},
		"login/" + identity.CertFile: {},
		"login/" + identity.CellFile: {Data: []byte("saved:1\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("STRAKE_AGENT", filepath.Join(home, "no-agent"))
	t.Setenv("STRAKE_CONFIG", cmp.Or(settings["config"], filepath.Join(home, "strake.toml")))
	for _, key := range append([]string{"job"}, globalKeys...) {
		t.Setenv(VariableOf(key), settings[key])
	}
}

func settingsOf(c client.Config) string {
	return fmt.Sprintln(c.Addresses, c.Tenant, c.Job, c.Class, c.CredentialsDir, c.TrustedFabric, c.RDMA, c.RDMADevice, c.RDMAMemory)
}
