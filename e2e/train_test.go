package e2e

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"strake/ctl/bench/localcell"
)

func TestTheTrainingBenchmarksReportTheirResults(t *testing.T) {
	for command, positive := range map[string]string{
		"train --model unet3d --seconds 0.01":                     "au_alone au_mixed uncached_mib_per_s checkpoint_mib_per_s inference_p99_us inference_alone_p99_us",
		"train --model RetinaNet --accelerators 2 --seconds 0.01": "au_alone au_mixed compute_s files",
		"checkpoint --ranks 3 --repeat 2":                         "save_mib_per_s load_mib_per_s bytes",
	} {
		t.Run(command, func(t *testing.T) {
			dir := t.TempDir()
			out, err := localcell.Command(t.Context(), binary(t), append(strings.Fields("bench -o json "+command+" --size 32MiB --chunkds 3 --dir"), dir)...)
			check(t, err)
			var result map[string]any
			if err := json.Unmarshal([]byte(out.Stdout), &result); err != nil {
				t.Fatalf("%v: %+v", err, out)
			}
			for _, name := range strings.Fields(positive) {
				if value, _ := result[name].(float64); value <= 0 || strings.HasPrefix(name, "au_") && value > 1 {
					t.Errorf("%s is %v in %s", name, result[name], out.Stdout)
				}
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("left %v behind", left)
			}
		})
	}
}
