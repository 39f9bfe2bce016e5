package cli

import (
	"os"
	"strings"

	"strake/internal/configfile"
)

// A process that takes over from another must start with the same configuration, even if the file has
// changed since.
const (
	inheritedVariable = "STRAKE_INHERITED_CONFIG"
	// inheritedMark comes before the content, which may be empty.
	inheritedMark = "file:"
	// maxInherited is well below the kernel's limit for one variable. A larger file is read again.
	maxInherited = 64 << 10
)

// configText returns the configuration text that this process has inherited, or else the file's content.
func configText(path string, getenv func(string) string) (string, error) {
	if text, isInherited := strings.CutPrefix(getenv(inheritedVariable), inheritedMark); isInherited {
		return text, nil
	}
	return configfile.Read(path)
}

// PassConfigOn returns the variables that give a child this process's configuration. Other children read the file.
func (a *App) PassConfigOn() []string {
	_ = os.Unsetenv(inheritedVariable) // It cannot fail for this name.
	if len(a.Config.text) > maxInherited || strings.ContainsRune(a.Config.text, 0) {
		return nil
	}
	return []string{inheritedVariable + "=" + inheritedMark + a.Config.text}
}
