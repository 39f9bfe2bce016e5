package mount

import "testing"

// The mount's model checks how soon that happens. Here it must only take less than the names' hour.
func TestCachedNamesComeToShowAnotherNodesChanges(t *testing.T) {
	scripts := map[string]string{}
	for name, change := range map[string]string{
		"a write":       `write("a/d/f", "longer")`,
		"a mode":        `os.chmod("a/d/f", 0o600)`,
		"a time":        `os.utime("a/d/f", (1, 1))`,
		"a link":        `os.link("a/d/f", "a/g")`,
		"an attribute":  `os.setxattr("a/d/f", "user.x", b"1")`,
		"a removal":     `os.remove("a/d/f")`,
		"a rename":      `os.rename("a/d/f", "a/g")`,
		"a replacement": `write("a/g", "new"); os.rename("a/g", "a/d/f")`,
		"the top":       `os.chmod("a", 0o700)`,
	} {
		scripts[name] = `import time
def describe(path):
    try: s = os.stat(path); return s[:2], s[3:], os.listxattr(path)
    except FileNotFoundError: return None
def status(top): return [describe(top + path) for path in ("", "/d", "/d/f")]
os.mkdir("b/d"); write("b/d/f", "old"); status("b"); status("b")
` + change + `
while status("b") != status("a"): time.sleep(.01)`
	}
	runScripts(t, scripts)
}
