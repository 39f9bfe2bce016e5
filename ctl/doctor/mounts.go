package doctor

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

var prunedTypes = regexp.MustCompile(`(?m)^\s*PRUNEFS\s*=\s*"([^"]*)"`)

// checkMounts looks for the settings of a distribution that get in the way of mounts.
func (e *Exam) checkMounts(_ context.Context, f *findings) {
	if !e.has(Node) {
		return
	}
	if e.exists("/etc/updatedb.conf") && (e.exists("/usr/bin/updatedb") || e.exists("/usr/sbin/updatedb")) {
		pruned := prunedTypes.FindStringSubmatch(e.read("/etc/updatedb.conf"))
		if pruned != nil && slices.Contains(strings.Fields(strings.ToLower(pruned[1])), "fuse.strake") {
			f.add(OK, "updatedb skips strake's mounts")
		} else {
			f.add(Warning, "updatedb would list all files of strake's mounts each day, from every node").fix("add fuse.strake to PRUNEFS in /etc/updatedb.conf")
		}
	}
	if e.ConfinesFusermount() && !strings.Contains(e.read("/etc/apparmor.d/local/fusermount3"), "mount ") {
		f.add(Warning, "AppArmor lets users other than root mount only below a few directories").fix(FusermountRemedy)
	}
}

// FusermountRemedy says what to do if AppArmor confines fusermount3.
const FusermountRemedy = "mount below your home directory, /mnt or /tmp, or allow another directory in /etc/apparmor.d/local/fusermount3"

// ConfinesFusermount reports whether AppArmor has a profile for fusermount3, as it does from Ubuntu 25.04 on.
func (m Machine) ConfinesFusermount() bool {
	return m.read("/sys/module/apparmor/parameters/enabled") == "Y" && m.exists("/etc/apparmor.d/fusermount3") && !m.exists("/etc/apparmor.d/disable/fusermount3")
}
