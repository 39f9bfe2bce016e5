package launcher

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"strake/internal/task"
)

// oomInterval is how often LimitOOMKills repeats its change, which the runtime undoes when it updates the container's resources.
const oomInterval = 10 * time.Second

// LimitOOMKills has the kernel kill single processes of this container when memory runs out, until ctx ends. With cgroup v2,
// kubelet asks it to kill them all, which would end every mount of the node together with its standby.
func LimitOOMKills(ctx context.Context, log *slog.Logger) {
	for ctx.Err() == nil {
		if err := clearOOMGroup("/"); err != nil {
			log.Warn("if memory runs out, the kernel will end all mounts of this node at once; give the launcher no memory limit", "err", err)
			return
		}
		_ = task.Real.Sleep(ctx, oomInterval) // The loop checks ctx.
	}
}

// clearOOMGroup turns memory.oom.group off for this process's control group. root is the machine's root directory.
func clearOOMGroup(root string) error {
	groups, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(groups)) {
		group, isV2 := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !isV2 {
			continue
		}
		file := filepath.Join(root, "sys/fs/cgroup", group, "memory.oom.group")
		setting, _ := os.ReadFile(file) // It is missing if version 1 controls the memory.
		if strings.TrimSpace(string(setting)) == "1" {
			return os.WriteFile(file, []byte("0"), 0)
		}
	}
	return nil
}
