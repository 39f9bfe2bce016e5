package identity

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"strake/internal/errs"
)

const (
	// Variable is the environment variable that names the credentials if no flag or setting does.
	Variable = "STRAKE_CREDENTIALS"
	// None in place of a directory turns TLS off.
	None = "none"
	// SystemDir is the default directory of root and the daemons.
	SystemDir = "/etc/strake/credentials"
	// ServiceUser runs the daemons under systemd.
	ServiceUser = "strake"
)

// OwnDir returns the default directory of the current user.
func OwnDir() string {
	config, err := os.UserConfigDir()
	if os.Geteuid() == 0 || err != nil {
		return SystemDir
	}
	return filepath.Join(config, "strake", "credentials")
}

// ClientRoles are the roles that a client looks for, in order of preference.
func ClientRoles() []Role { return []Role{Admin, Client, Node, Monitor} }

// Present reports whether a directory holds a certificate.
func Present(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, CertFile))
	return err == nil
}

// Roots returns the directories in which Find looks.
func Roots(dir string) []string {
	switch {
	case strings.EqualFold(dir, None):
		return nil
	case dir == "":
		return slices.Compact([]string{OwnDir(), SystemDir})
	}
	return []string{dir}
}

// Locate returns the directory that Find would load, or "". hidden is the first directory that it skipped
// because this user may not read it.
func Locate(dir string, roles ...Role) (found, hidden string) {
	if dir == "" && len(roles) > 0 && chosenRoot(roles[0]) != "" {
		if found, _ := Locate(chosenRoot(roles[0]), roles...); found != "" {
			return found, ""
		}
	}
	for _, root := range Roots(dir) {
		if root == dir && Present(dir) {
			return dir, ""
		}
		if _, err := os.Stat(root); err != nil && root != dir && root != SystemDir {
			continue // HOME may be another user's
		}
		for _, role := range roles {
			sub := filepath.Join(root, role.String())
			_, err := os.Stat(filepath.Join(sub, CertFile))
			if denied := errors.Is(err, os.ErrPermission); err == nil || denied && root == dir {
				return sub, hidden
			} else if denied && hidden == "" {
				hidden = sub
			}
		}
	}
	return "", hidden
}

// Find loads the credentials in dir, or else in dir/ROLE for the first of the roles that has
// any. With an empty dir it looks in the current login, OwnDir and SystemDir, and returns nil if there are none.
// Errors: those of Load.
func Find(dir string, roles ...Role) (*Credentials, error) {
	if found, _ := Locate(dir, roles...); found != "" {
		return Load(found)
	}
	if dir == "" || strings.EqualFold(dir, None) {
		return nil, nil
	}
	c, err := Load(dir)
	if errors.Is(err, errs.NotFound) {
		err = errs.New(errs.NotFound, "load the credentials in "+dir, "there is no %s or %s/%[1]s", CertFile, roles[0]).WithHint(hintLogin)
		if other := OtherRole(dir, roles...); other != nil {
			err = errs.Wrap(other, "%v", err)
		}
	}
	return c, err
}

// OtherRole returns an error if dir has credentials for a role that is not among those wanted.
func OtherRole(dir string, wanted ...Role) error {
	others := slices.DeleteFunc((Insecure - 1).Each(), func(r Role) bool { return slices.Contains(wanted, r) })
	found, _ := Locate(dir, others...)
	if found == "" {
		return nil
	}
	return errs.New(errs.NotFound, "", "the credentials in %s have the role %s, which this command does not use", found, filepath.Base(found)).
		WithHint("run it on a machine that has the role %s, or get a token with `strake ca token --role %[1]s` and pass it to `strake login`", wanted[0])
}
