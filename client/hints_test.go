package client

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"strake/internal/network/memnet"
)

func TestALoadedConfigurationAdvisesVariables(t *testing.T) {
	t.Setenv("STRAKE_CONFIG", os.DevNull)
	t.Setenv("STRAKE_CREDENTIALS", "none")
	t.Setenv("STRAKE_AGENT", "")
	for _, address := range []string{"127.0.0.1:1", "no:port:"} {
		t.Setenv("STRAKE_CELL", address)
		synctest.Test(t, func(t *testing.T) {
			cfg, err := LoadConfig(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			cfg.Network = memnet.New()
			_, err = Dial(t.Context(), cfg)
			if hint := HintOf(err); !strings.Contains(hint, "STRAKE_CELL=HOST:PORT") {
				t.Errorf("got %v with the hint %q", err, hint)
			}
		})
	}
}

func TestOnlyTheFlagsOfSettingsBecomeVariables(t *testing.T) {
	for hint, want := range map[string]string{
		"check that --cell and --credentials match":  "check that STRAKE_CELL and STRAKE_CREDENTIALS match",
		"use --rdma auto, or raise --rdma-memory":    "use STRAKE_RDMA=auto, or raise STRAKE_RDMA_MEMORY",
		"run `strake cell ls --cell etcd://h` first": "run `strake cell ls --cell etcd://h` first",
	} {
		err := &Error{Hint: hint}
		loaded, own := HintOf(Config{loaded: true}.adviseVariables(err)), HintOf(Config{}.adviseVariables(err))
		if loaded != want || own != hint {
			t.Errorf("%q became %q with LoadConfig, and %q without", hint, loaded, own)
		}
	}
}
