package chunkd

import (
	"strings"
	"testing"
)

func TestADomainWithAnUnexpandedVariableIsRefused(t *testing.T) {
	for _, domain := range []string{"$(ZONE)/rack/host", "zone/rack/${NODE}", "zone/rack/$HOSTNAME"} {
		cfg := Config{Devices: []string{t.TempDir()}, Listen: "127.0.0.1:7410", Domain: domain}
		err := cfg.check()
		if err == nil || !strings.Contains(err.Error(), "not expanded") {
			t.Errorf("%s: got %v, want an error that names the cause", domain, err)
		}
	}
}
