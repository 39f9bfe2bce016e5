package csi

import (
	"os"
	"path/filepath"
)

// note is a fact about a staged volume that outlives the node plugin. It is a file in /run, so a
// reboot removes it along with the mounts.
type note string

// The subjects of notes.
const (
	snapshotNote = "snapshot" // the ID of the snapshot that is staged
	damageNote   = "damage"   // what e2fsck could not repair
	resizeNote   = "resize"   // why the file system is smaller than its volume
)

func (n *node) note(subject, volume string) note {
	return note(filepath.Join(filepath.Dir(n.host.RunDir), "csi-"+subject+"-"+hashOf(volume)))
}

// text returns "" if there is no such note.
func (path note) text() string {
	text, _ := os.ReadFile(string(path))
	return string(text)
}

// set stores the note, or removes it if text is "".
func (path note) set(text string) error {
	if text == "" {
		return os.RemoveAll(string(path))
	}
	if err := os.MkdirAll(filepath.Dir(string(path)), 0o755); err != nil {
		return err
	}
	return replaceFile(string(path), text)
}
