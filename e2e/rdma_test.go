package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/ctl/bench/localcell"
)

// This runs processes because the settings are passed on in the environment.
func TestTheDefaultBinaryNamesTheOneWithRDMA(t *testing.T) {
	t.Parallel()
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "strake.toml")
		check(t, os.WriteFile(path, []byte(text), 0o600))
		return "--config=" + path
	}
	for _, c := range []struct {
		flag string
		code int
		want string
	}{
		{"--rdma=require", 1, "install the package strake-rdma"},
		{file("rdma = \"Require\"\r\n"), 1, "install the package strake-rdma"},
		{"--rdma=auto", 0, "uses TCP; install the package strake-rdma"},
		{"--rdma-device=mlx5_0", 0, "uses TCP; install the package strake-rdma"},
		{file("rdma = false"), 0, ""},
		{"--rdma=on", 1, `from --rdma: rdma is "on"`},
		{file("[chunkd]\nrdma = \"off\""), 1, "move rdma to the top of the file"},
	} {
		r, err := localcell.Command(t.Context(), binary(t), "config", "show", c.flag)
		if check(t, err); r.Code != c.code || !strings.Contains(r.Stderr, c.want) || c.want == "" && r.Stderr != "" {
			t.Errorf("%s: exit %d, %q; want %d, %q", c.flag, r.Code, r.Stderr, c.code, c.want)
		}
	}
}
