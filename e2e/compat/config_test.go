package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sort"
	"strings"
	"testing"

	"strake/e2e/release"
)

// checkConfig runs a binary's `config check` on a file with the given text.
func checkConfig(t *testing.T, binary, text string) error {
	file := filepath.Join(t.TempDir(), "strake.toml")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	_, err := runIn("", binary, "config", "check", "--config", file)
	return err
}

// TestTheLargestCachesThatAReleaseAcceptsStillFit searches for the release's limit of each cache. Such a
// setting leaves no room for a default or a fixed buffer that has grown since.
func TestTheLargestCachesThatAReleaseAcceptsStillFit(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		for memoryMiB, devices := range map[int]string{
			256:      fmt.Sprintf("device = [%q]\ncapacity = '128MiB'", t.TempDir()), // Every default is at its minimum.
			32 << 10: fmt.Sprintf("device = [%q, %q]", t.TempDir(), t.TempDir()),
		} {
			for _, cache := range []string{"read-cache", "checksum-cache", "index-cache"} {
				config := func(cacheMiB int) string {
					return fmt.Sprintf("[chunkd]\n%s\nmemory = '%dMiB'\n%s = '%dMiB'\n", devices, memoryMiB, cache, cacheMiB)
				}
				largest := sort.Search(memoryMiB, func(n int) bool { return checkConfig(t, old.binary, config(n+1)) != nil })
				if largest == 0 || largest == memoryMiB {
					t.Fatalf("found no limit of the release for:\n%s", config(largest))
				}
				if err := checkConfig(t, current.binary, config(largest)); err != nil {
					t.Errorf("the release accepts:\n%s%v", config(largest), err)
				}
			}
		}
	})
}

// TestEachSettingThatAReleaseAcceptsIsStillAccepted sets one at a time, so that it meets all other defaults.
func TestEachSettingThatAReleaseAcceptsIsStillAccepted(t *testing.T) {
	// A row of `config show` has the section, the name and the value, and ends with the value's origin.
	row := regexp.MustCompile(`(?m)^(?:(\w+)\.)?([\w-]+) +(\S+) +default$`)
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		accepted := 0
		for _, m := range row.FindAllStringSubmatch(run(t, "", old.binary, "config", "show"), -1) {
			section, name, value := m[1], m[2], m[3]
			values := []string{value}
			numeric := value[0] >= '0' && value[0] <= '9' && !strings.Contains(value, ":")
			if numeric {
				values = append(values, "0", "1", "256MiB", "1TiB", "1m")
			}
			for _, value := range values {
				text := fmt.Sprintf("%s = '%s'\n", name, value)
				if section != "" {
					text = "[" + section + "]\n" + text
				}
				err := checkConfig(t, current.binary, text)
				if err == nil {
					accepted++
				} else if checkConfig(t, old.binary, text) == nil {
					t.Errorf("the release accepts:\n%s%v", text, err)
				}
			}
		}
		if accepted == 0 {
			t.Error("no setting was accepted, so this test proves nothing")
		}
	})
}
