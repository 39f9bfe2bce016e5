package chunkd

import (
	"strings"
	"testing"
)

func TestADomainWithAnUnexpandedVariableIsRefused(t *testing.T) {
	cfg := Config{Devices: []string{t.TempDir()}, Listen: "127.0.0.1:7410", Domain: "$(ZONE)/rack/host"}
	if err := cfg.check(); err == nil || !strings.Contains(err.Error(), "not expanded") {
		t.Errorf("got %v, want an error that names the cause", err)
	}
}
