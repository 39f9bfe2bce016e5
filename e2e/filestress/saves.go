package filestress

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// savedFiles is how many files each process saves, each once, so that no later save hides a mix of
	// versions.
	savedFiles = 5
	// saveTime is how long a node keeps the write lease of a file that it has created or truncated.
	saveTime = 2 * time.Second
)

// save is the writing of a whole file, from its open to its close.
type save struct {
	Name    string
	Content []byte
	Time    span
}

// saveVersions saves files whose names are each used by one process on every node. Two processes of one
// node could mix their versions, as on a local disk.
func saveVersions(w *worker) {
	for i := range savedFiles {
		s := save{Name: fmt.Sprintf("%d-%d", w.Worker/w.Nodes, i), Content: bytes.Repeat([]byte{byte(1 + w.Worker)}, 1+w.rand.IntN(20_000))}
		s.Time.Start = now()
		fd := w.openFile(s.Name, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC)
		for offset := 0; offset < len(s.Content); {
			length := min(1+w.rand.IntN(8000), len(s.Content)-offset)
			w.writeAt(fd, int64(offset), s.Content[offset:][:length])
			offset += length
		}
		s.Time.End = w.closeFile(fd).End
		w.Saves = append(w.Saves, s)
	}
}

func checkSaves(h *history, dirs []string, excused excuses) (faults []string) {
	if len(slices.Compact(slices.Clone(dirs))) < len(dirs) { // The processes were on one node after all.
		return nil
	}
	byName := map[string][]save{}
	for _, s := range h.Saves {
		byName[s.Name] = append(byName[s.Name], s)
	}
	for name, saves := range byName {
		mixed := false
		faults = append(faults, checkFinal(dirs, name, func(content []byte) string {
			if slices.ContainsFunc(saves, func(s save) bool { return bytes.Equal(s.Content, content) }) {
				return ""
			}
			if mayMix(saves, content) {
				mixed = true
				return ""
			}
			return fmt.Sprintf("its %d bytes are no whole version, but runs of %v", len(content), slices.Compact(content))
		})...)
		if mixed {
			excused[slowSave]++
		}
	}
	return faults
}

// mayMix reports whether the saves could leave this content on a local disk, and one of them was slow while
// another ran. Such content has the length of one of the saves, and consists of their bytes or a
// truncation's zeros.
func mayMix(saves []save, content []byte) bool {
	for at, b := range content {
		if b != 0 && !slices.ContainsFunc(saves, func(s save) bool { return at < len(s.Content) && s.Content[at] == b }) {
			return false
		}
	}
	interrupted := slices.ContainsFunc(saves, func(slow save) bool {
		meets := func(other save) bool { return other.Time != slow.Time && other.Time.overlaps(slow.Time) }
		return slow.Time.duration() >= saveTime && slices.ContainsFunc(saves, meets)
	})
	return interrupted && slices.ContainsFunc(saves, func(s save) bool { return len(s.Content) == len(content) })
}
