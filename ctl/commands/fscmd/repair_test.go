package fscmd

import (
	"strings"
	"syscall"
	"testing"
)

func TestARepairWithoutRoomSaysWhatToDo(t *testing.T) {
	for err, wanted := range map[error]bool{syscall.ENOSPC: true, syscall.EDQUOT: true, syscall.EIO: false} {
		problem := notMoved("/a", err)
		if strings.Contains(problem, "free space or raise the quota") != wanted {
			t.Errorf("after %v, the repair says %s", err, problem)
		}
	}
}
