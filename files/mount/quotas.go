package mount

import (
	"context"
	"encoding/json"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/fusemount"
	"strake/files/quota"
	"strake/proto/filespb"
)

// showQuotas serves a read of the attribute files.QuotaXattr. It lists the caller, those of the
// caller's groups that have a quota, and the quota of the directory in which the inode lies.
func (f *fileSystem) showQuotas(in *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	accounts := quota.Owners{UID: in.Uid, GID: in.Gid}.Accounts()
	for _, group := range fusemount.Groups(in.Pid) {
		if group != in.Gid {
			accounts = append(accounts, quota.Account{Kind: filespb.Account_GROUP, ID: group})
		}
	}
	var list []quota.Shown
	status := f.requests.Run(in, func(ctx context.Context) error {
		balances, err := f.fs.Balances(ctx, accounts)
		if err != nil {
			return err
		}
		dir, err := f.fs.DirectoryBalance(ctx, f.ids.Inode(in.NodeId))
		if dir != nil {
			balances = append(balances, dir)
		}
		for i, b := range balances {
			if shown := quota.Show(b); i == 0 || shown.Limited() {
				list = append(list, shown)
			}
		}
		return err
	})
	if status != fuse.OK {
		return 0, status
	}
	text, _ := json.Marshal(list) // All its types can be encoded.
	if len(dest) == 0 {           // The numbers may have more digits when the caller comes back with a buffer.
		return uint32(2 * len(text)), fuse.ERANGE
	}
	return fit(dest, text)
}
