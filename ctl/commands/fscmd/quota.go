package fscmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/files"
	"strake/files/quota"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

const quotaSetHelp = `Limit the bytes and the names of the files that a user or a group owns, or of all that is below a
directory. It takes effect within two seconds. Beyond a quota, writes and new names fail with EDQUOT.

The default applies to each user but root, for each limit that the user's own quota leaves out.
A limit of 0 is none, which exempts a user from the default. A limit that is not given stays as it is.

The path of --dir begins at the top of the file system, not at a mount point. The directory may be in
use, and the command waits until its files are counted. It must not lie inside or above another directory
with a quota. Names cannot be renamed or linked into or out of it, so mv copies them. That
holds until "strake fs quota rm", even if both limits are 0.`

func (a *app) quotaCommand() *cobra.Command {
	return cli.Group("quota", "limit the space of a file system's users, groups and directories", a.quotaSetCommand(), a.quotaListCommand(), a.quotaRemoveCommand())
}

func accountText(a quota.Account) string {
	if a.Kind == filespb.Account_DEFAULT {
		return "default quota"
	}
	return fmt.Sprintf("quota of %s %d", a.KindName(), a.ID)
}

func (a *app) quotaSetCommand() *cobra.Command {
	var whose accountFlags
	var bytes byteLimit
	var count nameLimit
	c := &cobra.Command{
		Use: "set NAME", Short: "set the quota of a user, a group or a directory, or the default for users", Long: quotaSetHelp, Args: oneFileSystem,
		Example: "  strake fs quota set home --default --bytes 100GiB --names 1000000\n  strake fs quota set home --user ada --bytes 2TiB\n" +
			"  strake fs quota set projects --dir /vision --bytes 50TiB",
		RunE: func(cmd *cobra.Command, args []string) error {
			account, err := whose.account(cmd.Context())
			if err != nil {
				return err
			}
			q := &filespb.Quota{Account: account.Message()}
			if cmd.Flags().Changed("bytes") {
				q.Bytes = new(files.Blocks(uint64(bytes.Size)) * files.BlockSize)
			}
			if cmd.Flags().Changed("names") {
				q.Names = new(uint64(count))
			}
			if q.Bytes == nil && q.Names == nil {
				return cli.Usagef("give --bytes, --names or both")
			}
			return a.WithVolume(cmd.Context(), "set a quota of", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.changeQuota(ctx, cell, args[0], whose, q)
			})
		},
	}
	whose.addTo(c)
	c.Flags().Var(&bytes, "bytes", "limit for the data of the files, such as 100GiB; 0 is none")
	c.Flags().Var(&count, "names", "limit for the number of files, directories and links, such as 1M; 0 is none")
	return c
}

func (a *app) quotaRemoveCommand() *cobra.Command {
	var whose accountFlags
	c := &cobra.Command{
		Use: "rm NAME", Short: "remove a quota; the default then applies to its user", Args: oneFileSystem,
		Example: "  strake fs quota rm home --user ada\n  strake fs quota rm projects --dir /vision",
		RunE: func(cmd *cobra.Command, args []string) error {
			account, err := whose.account(cmd.Context())
			if err != nil {
				return err
			}
			return a.WithVolume(cmd.Context(), "remove a quota of", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.changeQuota(ctx, cell, args[0], whose, &filespb.Quota{Account: account.Message()})
			})
		},
	}
	whose.addTo(c)
	return c
}

// changeQuota sets the limits of a quota, or removes the quota if q has no limits. It prints the limits
// that apply afterwards.
func (a *app) changeQuota(ctx context.Context, cell *client.Cell, name string, whose accountFlags, q *filespb.Quota) error {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil {
		return err
	}
	if dirs := whose.dirs.accountNames; len(dirs) > 0 {
		return a.changeDirectoryQuota(ctx, cell, fs, dirs[0], q)
	}
	leader, account := cell.Internal().Files().Meta(), quota.AccountOf(q.Account)
	removes, op := q.Bytes == nil && q.Names == nil, "change the quotas of "+fs.Name
	info, err := leader.GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: fs.ID})
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	before, err := storedQuotas(ctx, cell, fs)
	if err != nil {
		return err
	}
	if removes && !slices.Contains(before.Accounts(), account) {
		return errs.New(errs.NotFound, op, "there is no %s", accountText(account)).WithHint("`strake fs quota ls %s` lists them", fs.Name)
	}
	request := &filespb.SetQuotasRequest{Command: task.Real.Uint64() | 1, Tenant: info.Tenant, Volume: info.Name, Quotas: []*filespb.Quota{q}, Merge: !removes}
	if _, err := leader.SetQuotas(ctx, request); err != nil {
		return errs.Wrap(err, "%s", op)
	}
	after, err := storedQuotas(ctx, cell, fs)
	if err != nil {
		return err
	}
	now := quota.Show(after.Balance(account))
	out := map[string]any{"file_system": fs.Name, "kind": now.Kind, "id": now.ID, "quota_bytes": now.QuotaBytes, "quota_names": now.QuotaNames}
	return a.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "%s in %s: bytes %s, names %s\n", accountText(account), fs.Name, bytesLimitText(now.QuotaBytes), namesLimitText(now.QuotaNames))
	})
}

// storedQuotas returns a quota.Books with a file system's quota limits, but without usage.
func storedQuotas(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo) (*quota.Books, error) {
	leader, op := cell.Internal().Files().Meta(), "list the quotas of "+fs.Name
	info, err := leader.GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: fs.ID})
	if err != nil {
		return nil, errs.Wrap(err, "%s", op)
	}
	reply, err := leader.ListQuotas(ctx, &filespb.ListQuotasRequest{Tenant: info.Tenant, Volume: info.Name})
	books := quota.NewBooks()
	books.SetQuotas(reply.GetQuotas())
	return books, errs.Wrap(err, "%s", op)
}

func bytesLimitText(limit uint64) string {
	if limit == 0 {
		return "unlimited"
	}
	return sizeText(limit)
}

func namesLimitText(limit uint64) string {
	if limit == 0 {
		return "unlimited"
	}
	return fmt.Sprint(limit)
}
