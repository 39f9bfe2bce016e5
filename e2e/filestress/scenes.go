package filestress

import (
	"errors"
	"os"
)

// scene is a test scenario: one way in which the processes use a directory.
type scene struct {
	name string
	// files has the sizes of the files that exist at the start, which are full of zeros.
	files map[string]int
	work  func(*worker)
	// check describes each violated guarantee in a history, and counts in excused the documented deviations
	// (see totals.go) that it has accepted. dirs has the path of the scene's directory on each node.
	check func(h *history, dirs []string, excused excuses) []string
}

// troubleScene runs only with Options.Mounts.
const troubleScene = "trouble"

func scenes() []scene {
	return []scene{
		{"one-writer", nil, mix(mixture{oneWriter: true}), checkMixed},
		{"all-writers", nil, mix(mixture{}), checkMixed},
		{"locking-writers", nil, mix(mixture{locking: 70}), checkMixed},
		{"log", map[string]int{logFile: 0}, appendToLog, checkLog},
		{"pages", map[string]int{pagesFile: pagesBytes}, changeOwnBytes, checkOwnBytes},
		{"counters", map[string]int{flockCounter: counterFileBytes(0), rangeCounters: counterFileBytes(0)}, countUnderLocks, checkCounters},
		{"locks", map[string]int{lockedFile: 0}, takeLocks, checkLocks},
		{"saves", nil, saveVersions, checkSaves},
		{troubleScene, lineFiles(), writeLines, checkLines},
		{releasesScene, nil, makeReleases, checkReleases},
	}
}

func (s scene) prepare(dir string) error {
	err := os.Mkdir(dir, 0o755)
	for name, size := range s.files {
		err = errors.Join(err, os.WriteFile(dir+"/"+name, make([]byte, size), 0o644))
	}
	return err
}

// checkFinal checks the content that each node finds in a file after a scene.
func checkFinal(dirs []string, name string, check func(content []byte) (fault string)) (faults []string) {
	for _, dir := range dirs {
		content, err := os.ReadFile(dir + "/" + name)
		if err != nil {
			faults = append(faults, err.Error())
		} else if fault := check(content); fault != "" {
			faults = append(faults, "in the end, in "+dir+"/"+name+": "+fault)
		}
	}
	return faults
}
