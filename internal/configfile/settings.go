package configfile

import (
	"os"
	"path/filepath"
	"strings"

	"strake/internal/errs"
	"strake/internal/identity"
)

// DefaultCell is the address of `strake dev`. It applies when nothing names a cell.
const DefaultCell = "127.0.0.1:7400"

// Switch interprets a setting that is on or off. ok is false if the text means neither.
func Switch(text string) (on, ok bool) {
	switch strings.ToLower(text) {
	case "true", "t", "yes", "y", "on", "1":
		return true, true
	case "false", "f", "no", "n", "off", "0":
		return false, true
	}
	return false, false
}

// CredentialsDir interprets the setting "credentials". It makes a path absolute, because a process
// reloads its credentials and may have left its working directory by then.
func CredentialsDir(setting, home string) (string, error) {
	dir := strings.TrimSpace(setting)
	if rest, ok := strings.CutPrefix(dir, "~/"); ok {
		dir = filepath.Join(home, rest)
	}
	if dir == "" || strings.EqualFold(dir, identity.None) {
		return dir, nil
	}
	dir, err := filepath.Abs(dir)
	return dir, errs.As(err, errs.InvalidArgument, "find the credentials")
}

// SavedCell returns the cell that `strake login` saved beside a client's credentials, and the file
// that names it. The cell is empty if there is none.
func SavedCell(credentialsDir string) (cell, path string) {
	dir, _ := identity.Locate(credentialsDir, identity.ClientRoles()...)
	if dir == "" {
		return "", ""
	}
	path = filepath.Join(dir, identity.CellFile)
	text, _ := os.ReadFile(path) // The file is optional.
	return strings.TrimSpace(PlainText(text)), path
}
