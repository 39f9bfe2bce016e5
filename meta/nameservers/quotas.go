package nameservers

import (
	"context"
	"fmt"
	"strings"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/meta/annotation"
	"strake/meta/consensus"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/meta/wire"
	"strake/proto/filespb"
)

const (
	// quotas has the keys INDEX/KIND/ID.
	quotas table.Table[quotaRow] = "file-quotas"
	// quotaStamps has the key INDEX/ for each file system that has had quotas.
	quotaStamps table.Table[quotaStamp] = "file-quota-stamps"
	// prunedAtOnce bounds the quotas of a purged file system that one change removes.
	prunedAtOnce = 256
)

type quotaRow struct {
	Kind     uint32 `cbor:"1,keyasint,omitempty"`
	ID       uint32 `cbor:"2,keyasint,omitempty"`
	HasBytes bool   `cbor:"3,keyasint,omitempty"`
	Bytes    uint64 `cbor:"4,keyasint,omitempty"`
	HasNames bool   `cbor:"5,keyasint,omitempty"`
	Names    uint64 `cbor:"6,keyasint,omitempty"`
}

type quotaStamp struct {
	Index layout.VolumeID `cbor:"1,keyasint"`
	// Stamp is random, because a metadata restore would make a counter repeat itself.
	Stamp uint64 `cbor:"2,keyasint"`
}

func quotaPrefix(index layout.VolumeID) string { return fmt.Sprintf("%d/", uint64(index)) }

func quotasOf(view *state.View, index layout.VolumeID) (list []*filespb.Quota) {
	for _, row := range quotas.All(view, quotaPrefix(index)) {
		q := &filespb.Quota{Account: &filespb.Account{Kind: filespb.Account_Kind(row.Kind), Id: row.ID}}
		if row.HasBytes {
			q.Bytes = &row.Bytes
		}
		if row.HasNames {
			q.Names = &row.Names
		}
		list = append(list, q)
	}
	return list
}

// ListQuotas implements filespb.FileSystemsServer.
func (c *Controller) ListQuotas(ctx context.Context, r *filespb.ListQuotasRequest) (*filespb.ListQuotasReply, error) {
	view, index, err := c.find(ctx, wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	if err != nil {
		return nil, err
	}
	return &filespb.ListQuotasReply{Quotas: quotasOf(view, index.ID)}, nil
}

// SetQuotas implements filespb.FileSystemsServer.
func (c *Controller) SetQuotas(ctx context.Context, r *filespb.SetQuotasRequest) (*filespb.SetQuotasReply, error) {
	view, index, err := c.find(ctx, wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	switch {
	case err != nil:
		return nil, err
	case index.FileSystem.Cache:
		return nil, errs.New(errs.InvalidArgument, "", "a cache has no quotas, because it makes room by removing its oldest files")
	case version.Level(view.Version()) < version.FileQuotas:
		return nil, errs.New(errs.Version, "", "quotas wait until the cell's upgrade is finalized").
			WithHint("upgrade all servers, and then end the chance to roll them back: strake cell finalize")
	case len(r.GetQuotas()) > files.QuotasAtOnce:
		return nil, errs.New(errs.TooLarge, "", "one call can set at most %d quotas", files.QuotasAtOnce)
	}
	return &filespb.SetQuotasReply{}, c.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		pruneQuotas(tx)
		quotaStamps.Put(tx, quotaPrefix(index.ID), quotaStamp{index.ID, c.rt.Uint64() | 1})
		return putQuotas(tx, quotaPrefix(index.ID), r)
	})
}

func putQuotas(tx *consensus.Tx, prefix string, r *filespb.SetQuotasRequest) error {
	count, seen := quotas.Count(tx, prefix), map[string]bool{}
	for _, q := range r.GetQuotas() {
		kind, id := q.GetAccount().GetKind(), q.GetAccount().GetId()
		key := fmt.Sprintf("%s%d/%010d", prefix, kind, id)
		valid := kind == filespb.Account_USER || kind == filespb.Account_GROUP || kind == filespb.Account_DEFAULT && id == 0
		if !valid || seen[key] {
			return errs.New(errs.InvalidArgument, "", "the account %v %d is invalid, or is given twice", kind, id)
		}
		seen[key] = true
		row, existed := quotas.Get(tx, key)
		if existed {
			count--
		}
		row.Kind, row.ID = uint32(kind), id
		if q.Bytes != nil || !r.Merge {
			row.HasBytes, row.Bytes = q.Bytes != nil, q.GetBytes()
		}
		if q.Names != nil || !r.Merge {
			row.HasNames, row.Names = q.Names != nil, q.GetNames()
		}
		if row.HasBytes || row.HasNames {
			quotas.Put(tx, key, row)
			count++
		} else {
			quotas.Delete(tx, key)
		}
	}
	if count > files.MaxQuotas {
		return errs.New(errs.TooLarge, "", "a file system has at most %d quotas", files.MaxQuotas).WithHint("let --default cover most users")
	}
	return nil
}

// pruneQuotas removes some rows of one purged file system.
func pruneQuotas(tx *consensus.Tx) {
	for prefix, stamp := range quotaStamps.All(tx, "") {
		if v, exists := tx.View.Volume(stamp.Index); exists && !v.Purged {
			continue
		}
		pruned := 0
		for key := range quotas.All(tx, prefix) {
			if pruned == prunedAtOnce {
				return
			}
			quotas.Delete(tx, key)
			pruned++
		}
		quotaStamps.Delete(tx, prefix)
		return
	}
}

// addQuotas tells a name server which quotas to enforce. A restore and a standby must copy even the
// files of a user who is over the quota, so no quota applies while the file system is being restored or is
// a standby's replica.
func addQuotas(view *state.View, index *state.Volume, known uint64, reply *filespb.ReportFileSystemReply) {
	var described filespb.FileSystem
	standby.Describe(view, index, &described)
	reply.QuotasSuspended = described.Standby || strings.HasPrefix(annotation.Value(view, index, files.RestoreAnnotation), files.Restoring)
	stamp, found := quotaStamps.Get(view, quotaPrefix(index.ID))
	if !found || reply.QuotasSuspended {
		return
	}
	reply.QuotaStamp = stamp.Stamp
	if stamp.Stamp != known {
		reply.Quotas = quotasOf(view, index.ID)
	}
}
