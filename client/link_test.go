package client_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

// Package client imports the name server for Janitor.ServeNames, which few programs call.
func TestAPlainProgramDoesNotLinkTheNameServer(t *testing.T) {
	skiptest.Long(t, "it links a program")
	binary := filepath.Join(t.TempDir(), "plain")
	if output, err := exec.Command("go", "build", "-o", binary, "./testdata/plain").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	output, err := exec.Command("go", "tool", "nm", binary).Output()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(output), " T strake/client.(*Cell).Open\n") {
		t.Fatal("the list of symbols lacks a method that the program calls")
	}
	for line := range strings.Lines(string(output)) {
		if strings.Contains(line, " T strake/internal/files/server.(") || strings.Contains(line, " T strake/internal/files/names.(") {
			t.Fatalf("the program has %s", line)
		}
	}
}
