package client

import "strake/internal/task"

// newCommand returns a random command ID.
func newCommand() uint64 { return task.Real.Uint64() | 1 }
