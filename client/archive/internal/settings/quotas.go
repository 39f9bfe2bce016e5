package settings

import (
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"strake/client"
	"strake/files"
	"strake/files/quota"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Quota is the quota of a file system's user or group, or the default for its users.
type Quota struct {
	Kind  string  `json:"kind"`
	ID    uint32  `json:"id"`
	Bytes *uint64 `json:"bytes,omitempty"`
	Names *uint64 `json:"names,omitempty"`
}

// quotasOf returns a file system's quotas.
func quotasOf(ctx context.Context, cell *client.Cell, n layout.VolumeName) ([]Quota, error) {
	reply, err := cell.Internal().Files().Meta().ListQuotas(ctx, &filespb.ListQuotasRequest{Tenant: n.Tenant, Volume: n.Volume})
	if err != nil {
		return nil, err
	}
	list := []Quota{}
	for _, q := range reply.Quotas {
		a := quota.AccountOf(q.Account)
		list = append(list, Quota{a.KindName(), a.ID, q.Bytes, q.Names})
	}
	return list, nil
}

// RestoreQuotas gives a file system exactly the recorded quotas, if the archive has a record of them.
// It fails with Version if there are quotas to restore and the cell does not support quotas yet.
func (s Settings) RestoreQuotas(ctx context.Context, cell *client.Cell, n layout.VolumeName) error {
	if s.Quotas == nil {
		return nil
	}
	leader := cell.Internal().Files().Meta()
	present, err := leader.ListQuotas(ctx, &filespb.ListQuotasRequest{Tenant: n.Tenant, Volume: n.Volume})
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(quotaChanges(present.GetQuotas(), s.Quotas), files.QuotasAtOnce) {
		request := &filespb.SetQuotasRequest{Command: task.Real.Uint64() | 1, Tenant: n.Tenant, Volume: n.Volume, Quotas: batch}
		if _, err := leader.SetQuotas(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

// quotaChanges lists the removals first, so that the number of quotas never exceeds its limit.
func quotaChanges(present []*filespb.Quota, wanted []Quota) (changes []*filespb.Quota) {
	missing := map[quota.Account]*filespb.Quota{}
	for _, q := range wanted {
		if kind, known := filespb.Account_Kind_value[strings.ToUpper(q.Kind)]; known {
			a := quota.Account{Kind: filespb.Account_Kind(kind), ID: q.ID}
			missing[a] = &filespb.Quota{Account: a.Message(), Bytes: q.Bytes, Names: q.Names}
		}
	}
	for _, q := range present {
		if a := quota.AccountOf(q.Account); missing[a] == nil {
			changes = append(changes, &filespb.Quota{Account: q.Account})
		} else if proto.Equal(missing[a], q) {
			delete(missing, a)
		}
	}
	return slices.AppendSeq(changes, maps.Values(missing))
}
