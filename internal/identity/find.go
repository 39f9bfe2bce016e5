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
	// Variable names the credentials where no flag or setting does.
	Variable = "STRAKE_CREDENTIALS"
	// None in place of a directory turns TLS off.
	None = "none"
	// SystemDir is the default directory of root and the daemons.
	SystemDir = "/etc/strake/credentials"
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

// Find loads the credentials in dir, or else in dir/ROLE for the first of the roles that has
// any. With an empty dir it looks in OwnDir and SystemDir, and returns nil if there are none.
// Errors: those of Load.
func Find(dir string, roles ...Role) (*Credentials, error) {
	roots := []string{dir}
	switch {
	case strings.EqualFold(dir, None):
		return nil, nil
	case dir == "":
		roots = slices.Compact([]string{OwnDir(), SystemDir})
	case Present(dir):
		return Load(dir)
	}
	for _, root := range roots {
		for _, role := range roles {
			sub := filepath.Join(root, role.String())
			if _, err := os.Stat(filepath.Join(sub, CertFile)); err == nil || root == dir && errors.Is(err, os.ErrPermission) {
				return Load(sub)
			}
		}
	}
	if dir == "" {
		return nil, nil
	}
	c, err := Load(dir)
	if errors.Is(err, errs.NotFound) {
		err = errs.New(errs.NotFound, "load the credentials in "+dir, "there is no %s or %s/%[1]s", CertFile, roles[0]).WithHint(hintLogin)
	}
	return c, err
}
