package datasetcmd

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"syscall"

	"strake/ctl/cli"
	"strake/internal/errs"
)

// mountUser is the value of --user. The zero value is the user of the process.
type mountUser struct{ ids []int } // the user, the group, further groups

func parseMountUser(text string) (u mountUser, _ error) {
	if text == "" {
		return u, nil
	}
	for _, field := range strings.FieldsFunc(text, func(r rune) bool { return r == ':' || r == ',' }) {
		id, err := strconv.ParseUint(strings.TrimSpace(field), 10, 32)
		if err != nil || id == 1<<32-1 { // to the kernel, an ID of -1 means "unchanged"
			u.ids = nil
			break
		}
		u.ids = append(u.ids, int(id))
	}
	if len(u.ids) < 2 {
		return u, cli.Usagef("--user %q: expected UID:GID[,GID...], as numbers", text)
	}
	if os.Geteuid() != 0 {
		return u, errs.New(errs.PermissionDenied, "", "only root may mount for another user").WithHint("leave out --user")
	}
	return u, nil
}

// become makes the process act as the user, so the agent sees that user too. Root stays the
// saved user, for asRoot. That also keeps the user from tracing the process.
func (u mountUser) become() error {
	if u.ids == nil {
		return nil
	}
	uid, gid := u.ids[0], u.ids[1]
	err := syscall.Setgroups(u.ids[1:])
	if err == nil {
		err = syscall.Setresgid(gid, gid, gid)
	}
	if err == nil {
		err = syscall.Setresuid(uid, uid, 0)
	}
	return errs.As(err, errs.PermissionDenied, "become user %d", uid)
}

// asRoot runs a step that mounts or unmounts.
func (u mountUser) asRoot(step func() error) error {
	if u.ids == nil {
		return step()
	}
	if err := syscall.Seteuid(0); err != nil {
		return err
	}
	return errors.Join(step(), syscall.Seteuid(u.ids[0]))
}
