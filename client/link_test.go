package client_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheClientImportsNoServer(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "strake/client")
	list.Stderr = t.Output()
	output, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	imports := strings.Fields(string(output))
	if !slices.Contains(imports, "strake/client/internal/session") {
		t.Fatalf("the list lacks a package that the client imports:\n%s", output)
	}
	server := regexp.MustCompile(`^strake/((meta|chunkd|node/agent)(/|$)|files/)`)
	for _, path := range imports {
		if server.MatchString(path) && path != "strake/proto/filespb" {
			t.Errorf("package client imports %s", path)
		}
	}
}
