package cacmd

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
)

// prepare creates the directory for a role's credentials and checks that it can be written.
// In the system's directory, a daemon's credentials belong to the service user.
func (a *app) prepare(role identity.Role) (string, error) {
	root := a.root()
	if strings.EqualFold(root, identity.None) {
		return "", errs.New(errs.InvalidArgument, "", "credentials are turned off").WithHint("name a directory with --credentials")
	}
	dir := filepath.Join(root, role.String())
	if identity.Present(root) { // identity.Find would then ignore the subdirectories
		return "", errs.New(errs.AlreadyExists, "", "%s holds a single certificate, not one directory per role", root).WithHint("name another directory with --credentials")
	}
	var err error
	if root == identity.SystemDir {
		err = identity.MkdirPublic(root)
	} else {
		err = os.MkdirAll(root, 0o755)
	}
	if err == nil {
		err = os.Mkdir(dir, 0o700)
	}
	if err == nil && root == identity.SystemDir && role&(identity.Servers|identity.Node) != 0 {
		err = giveToService(dir)
	}
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = unix.Access(dir, unix.W_OK)
	}
	return dir, errs.As(err, errs.PermissionDenied, "write to %s", dir)
}

func giveToService(dir string) error {
	u, err := user.Lookup(identity.ServiceUser)
	if err != nil {
		return nil // the daemons run as root
	}
	uid, _ := strconv.Atoi(u.Uid) // numeric on Linux
	gid, _ := strconv.Atoi(u.Gid)
	return os.Chown(dir, uid, gid)
}

// existing returns the directories that hold credentials: the arguments, or else this user's.
func (a *app) existing(args []string) (dirs []string, err error) {
	if len(args) == 0 {
		args = []string{cmp.Or(a.Config.Credentials, identity.LoginDir(identity.CurrentLogin()))}
	}
	for _, root := range args {
		before := len(dirs)
		for _, name := range append([]string{""}, identity.RoleNames()...) {
			if dir := filepath.Join(root, name); identity.Present(dir) {
				dirs = append(dirs, dir)
			}
		}
		if found, _ := identity.Locate(root, (identity.Insecure - 1).Each()...); len(dirs) == before && found != "" {
			return nil, errs.New(errs.PermissionDenied, "", "user %d has no permission to read the credentials in %s", os.Geteuid(), found).WithHint("run the command as their owner, or with sudo")
		}
		if len(dirs) == before {
			return nil, errs.New(errs.NotFound, "", "no credentials in %s", root).WithHint("get some with `strake login`, or name their directory")
		}
	}
	return dirs, nil
}

// authority loads the CA from dir or dir/meta; with an empty dir, from this user's credentials.
func (a *app) authority(dir string) (*ca.Authority, error) {
	if dir == "" {
		dir = a.root()
	}
	if !hasCA(dir) {
		dir = filepath.Join(dir, identity.Meta.String())
	}
	authority, err := ca.Load(dir)
	if errors.Is(err, errs.NotFound) {
		err = errs.New(errs.NotFound, "", "no CA in %s", dir).WithHint("run this on a metadata server, name the CA's directory with --ca, or use `strake ca token`")
	}
	return authority, err
}

// issue writes new credentials into dir. A metadata server also gets the CA.
func issue(authority *ca.Authority, r ca.Request, dir string) error {
	files, err := authority.Issue(r)
	if err == nil {
		err = checkUnused(dir, map[string][]byte{identity.KeyFile: nil, identity.CAFile: files.CA, ca.File: authority.Encode()})
	}
	if err == nil && r.Role == identity.Meta {
		err = authority.Save(dir)
	}
	if err != nil {
		return err
	}
	return files.Write(dir)
}

// checkUnused returns an error if one of the given files already exists in dir with different contents.
func checkUnused(dir string, files map[string][]byte) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(dir, name)
		old, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrPermission) {
			return errs.As(err, errs.PermissionDenied, "")
		}
		if len(old) > 0 && !bytes.Equal(old, files[name]) {
			return errs.New(errs.AlreadyExists, "", "%s exists, and would be replaced", path).WithHint("move it away, or choose another directory")
		}
	}
	return nil
}
