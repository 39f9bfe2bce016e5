package fusemount

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"strake/internal/call"
)

// This file reads the state of a request's thread from /proc. A thread in a PID namespace that the mount cannot
// see has the ID 0, and counts as running.

// exitState says whether a thread is ending, and why.
type exitState int

const (
	running exitState = iota
	// exiting means that the process has called exit, and the kernel is closing its files.
	exiting
	// killed means that a signal is ending the process.
	killed
)

// The kernel's flags of a thread.
const (
	flagExiting = 0x4 // PF_EXITING
	// flagSignaled is PF_SIGNALED. A normal exit sets it too, on all threads but the one that called exit.
	flagSignaled = 0x400
)

// killedThread stands for a thread that was killed, in a request that is served after it is gone. No real thread has this ID.
const killedThread = 1<<32 - 1

// Killed reports whether a thread is closing its files because a signal has ended its process.
func Killed(thread uint32) bool {
	if thread == killedThread {
		return true
	}
	st := statIfExiting(thread, statusOf(thread))
	return st.flags&flagExiting != 0 && endedBySignal(thread, st)
}

// Ending reports whether a thread has been killed or is exiting, but is not gone yet.
func Ending(thread uint32) bool { return exitStateOf(thread) != running }

// HasRunnableThread reports whether any thread of a process is running, or waits for a CPU.
func HasRunnableThread(process uint32) bool {
	var threads []os.DirEntry
	_ = AsOriginalUser(func() (err error) { // A process that is gone has none.
		threads, err = os.ReadDir(fmt.Sprintf("/proc/%d/task", process))
		return err
	})
	return slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		return strings.HasPrefix(labeled(readProc(process, "task/"+thread.Name()+"/status"))["State"], "R")
	})
}

func exitStateOf(thread uint32) exitState {
	status := statusOf(thread)
	st := statIfExiting(thread, status)
	switch {
	case st.flags&flagExiting != 0 && endedBySignal(thread, st):
		return killed
	case st.flags&flagExiting != 0:
		return exiting
	case killPending(status):
		return killed
	}
	return running
}

// endedBySignal reports whether a signal made a thread exit. The thread must be waiting for the mount.
func endedBySignal(thread uint32, st threadStat) bool {
	const signalBits = 0x7f // of a wait status
	if st.flags&flagSignaled == 0 {
		return false
	}
	for try := 0; st.runnable && st.exitStatus == 0 && try < 1000; try++ { // it has sent its request, and is about to sleep
		time.Sleep(time.Millisecond)
		st = statOf(thread)
	}
	if st.exitStatus != 0 || st.statusVisible {
		return st.exitStatus&signalBits != 0
	}
	// Without the exit status, the best evidence is the main thread, which is the one that most programs exit from.
	return statOf(ProcessOf(thread)).flags&flagSignaled != 0
}

// killPending reports whether SIGKILL is pending, which is how the kernel delivers any fatal signal.
func killPending(status map[string]string) bool {
	own, _ := strconv.ParseUint(status["SigPnd"], 16, 64)
	shared, _ := strconv.ParseUint(status["ShdPnd"], 16, 64)
	return (own|shared)&(1<<(syscall.SIGKILL-1)) != 0
}

// Groups returns the supplementary groups of a thread, which a request does not carry.
func Groups(thread uint32) (groups []uint32) {
	for _, field := range strings.Fields(statusOf(thread)["Groups"]) {
		if group, err := strconv.ParseUint(field, 10, 32); err == nil {
			groups = append(groups, uint32(group))
		}
	}
	return groups
}

// WithThread returns a context that names the thread on whose behalf the mount works.
func WithThread(ctx context.Context, thread uint32) context.Context {
	return call.WithCaller(ctx, call.Caller{Thread: thread})
}

// ProcessOf returns the process of a thread, or 0 if the thread is gone.
func ProcessOf(thread uint32) uint32 { return numberIn(statusOf(thread), "Tgid") }

// Exited reports whether a thread is gone or a zombie, which shows no open files.
func Exited(thread uint32) bool {
	state := statusOf(thread)["State"]
	return state == "" || state[0] == 'Z' || state[0] == 'X'
}

func numberIn(status map[string]string, label string) uint32 {
	n, _ := strconv.ParseUint(status[label], 10, 32)
	return uint32(n)
}

// Descends reports whether a thread belongs to the same process as the thread ancestor, or to a descendant
// of that process. The threads that the mount cannot see all count as one.
func Descends(thread, ancestor uint32) bool {
	if thread == ancestor {
		return true
	}
	wanted := ProcessOf(ancestor)
	for thread != 0 && wanted != 0 {
		status := statusOf(thread)
		if numberIn(status, "Tgid") == wanted {
			return true
		}
		thread = numberIn(status, "PPid")
	}
	return false
}

// threadStat holds some fields of proc_pid_stat(5). It is zero for a thread that is gone.
type threadStat struct {
	runnable   bool
	flags      uint64
	exitStatus uint64
	// statusVisible says that the mount may see exitStatus, which otherwise reads as 0. The kernel shows
	// that only for a thread that sleeps, by its field wchan.
	statusVisible bool
}

// statIfExiting returns the zero value for a thread that still has its memory, which an exit releases before it closes any file.
// Reading the stat of such a thread can deadlock: exec holds a lock that the read waits for, while it waits for the mount to close files.
func statIfExiting(thread uint32, status map[string]string) threadStat {
	if status["VmSize"] != "" {
		return threadStat{}
	}
	return statOf(thread)
}

func statOf(thread uint32) threadStat {
	const state, flags, wchan, exitCode = 3, 9, 35, 52 // the fields' numbers in the manual
	text := readProc(thread, fmt.Sprintf("task/%d/stat", thread))
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]) // from the state on: the name before it may have spaces
	if len(fields) <= exitCode-state {
		return threadStat{}
	}
	number := func(field int) uint64 {
		n, _ := strconv.ParseUint(string(fields[field-state]), 10, 64)
		return n
	}
	return threadStat{runnable: string(fields[0]) == "R", flags: number(flags), exitStatus: number(exitCode), statusVisible: number(wchan) != 0}
}

// statusOf returns the lines of proc_pid_status(5) by their labels.
func statusOf(thread uint32) map[string]string { return labeled(readProc(thread, "status")) }

func labeled(text []byte) map[string]string {
	status := map[string]string{}
	for line := range strings.Lines(string(text)) {
		label, value, _ := strings.Cut(line, ":")
		status[label] = strings.TrimSpace(value)
	}
	return status
}

// readProc returns a file in a thread's directory, or nil if the thread is gone. The option hidepid
// hides even a user's own processes if they have another group, but it hides none from root.
func readProc(thread uint32, name string) (text []byte) {
	if thread == 0 {
		return nil
	}
	read := func() (err error) {
		text, err = os.ReadFile(fmt.Sprintf("/proc/%d/%s", thread, name))
		return err
	}
	err := read()
	if err != nil {
		_ = AsOriginalUser(read) // It fails too if the thread is gone.
	}
	return text
}
