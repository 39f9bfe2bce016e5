package mounthelper

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// A mount would stay in the control group of the service that has called the helper, such as autofs, and would
// end when that service restarts. So it gets a systemd scope of its own.

// scopeCommand returns the command prefix that runs a program in a new scope, or nil if a scope is
// unnecessary or cannot be created. The program keeps its process ID and its process group, which autofs
// requires.
func scopeCommand(ctx context.Context) []string {
	groups, _ := os.ReadFile("/proc/self/cgroup") // Without the file, there is no systemd either.
	if os.Geteuid() != 0 || !inService(string(groups)) {
		return nil
	}
	return probeScope(ctx)
}

// probeScope returns the command prefix with all options that this version of systemd has, or nil if none works.
func probeScope(ctx context.Context) []string {
	// At shutdown, the mount is stopped before the network.
	plain := []string{"systemd-run", "--scope", "--quiet", "--collect", "--description=strake mount", "--property=After=network.target"}
	options := []string{
		// If the kernel kills the mount for memory, its standby must survive. Before version 253, systemd does
		// not have this setting for scopes, and does not need it.
		"--property=OOMPolicy=continue",
		// From version 258, systemd would replace ${NAME} and $$ in the mount's paths. Version 254 added the option.
		"--expand-environment=no",
	}
	for known := len(options); known >= 0; known-- {
		words := slices.Concat(plain, options[:known])
		if exec.CommandContext(ctx, words[0], slices.Concat(words[1:], []string{"true"})...).Run() == nil {
			return append(words, "--unit=strake-mount-"+strings.ToLower(rand.Text()), "--")
		}
	}
	return nil
}

// inService reports whether the content of /proc/PID/cgroup places a process directly in a systemd service.
func inService(groups string) bool {
	for line := range strings.Lines(groups) {
		ofSystemd := strings.HasPrefix(line, "0::") || strings.Contains(line, ":name=systemd:")
		if ofSystemd && strings.HasSuffix(strings.TrimSpace(line), ".service") {
			return true
		}
	}
	return false
}
