package fscmd

import (
	"context"
	"fmt"
	"os/exec"
	"os/user"
	"strconv"
	"strings"

	"strake/internal/errs"
)

// idOf returns the ID of a "user" or a "group" that is given by its number or its name.
func idOf(ctx context.Context, kind, text string) (uint32, error) {
	id, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		id, err = strconv.ParseUint(lookUpID(ctx, kind, text), 10, 32)
	}
	if err != nil {
		return 0, errs.New(errs.NotFound, "", "this machine knows no %s %q", kind, text).WithHint("give the numeric ID")
	}
	return uint32(id), nil
}

// lookUpID returns "" for an unknown name. A static program reads only the files in /etc, so it asks
// getent for the accounts of a directory service.
func lookUpID(ctx context.Context, kind, name string) string {
	database := "passwd"
	if kind == "group" {
		database = "group"
		if group, err := user.LookupGroup(name); err == nil {
			return group.Gid
		}
	} else if account, err := user.Lookup(name); err == nil {
		return account.Uid
	}
	line, _ := exec.CommandContext(ctx, "getent", database, "--", name).Output() // It prints nothing if it fails.
	if fields := strings.Split(string(line), ":"); len(fields) > 2 && strings.EqualFold(fields[0], name) {
		return fields[2]
	}
	return ""
}

// nameOf returns the name of a "user" or a "group" in this machine's files, or "".
func nameOf(kind string, id uint32) string {
	switch kind {
	case "user":
		if account, err := user.LookupId(fmt.Sprint(id)); err == nil {
			return account.Username
		}
	case "group":
		if group, err := user.LookupGroupId(fmt.Sprint(id)); err == nil {
			return group.Name
		}
	}
	return ""
}
