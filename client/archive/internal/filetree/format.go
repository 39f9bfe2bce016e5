package filetree

import (
	"context"

	"strake/client"
	"strake/files/names"
	"strake/internal/errs"
)

// AllowFormat upgrades a file system if its format cannot hold all that an index has. Error: Version.
func AllowFormat(ctx context.Context, cell *client.Cell, name string, index *names.View) error {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil || fs.Format >= int(index.Format()) {
		return err
	}
	if err := cell.UpgradeFileSystem(ctx, name, false); err != nil {
		return err
	}
	if fs, err = cell.FileSystem(ctx, name); err != nil || fs.Format >= int(index.Format()) {
		return err
	}
	return errs.New(errs.Version, "", "the archive's file system has had ACLs or quotas on directories, which this cell cannot store yet").
		WithHint("upgrade all servers, and run `strake cell finalize`")
}
