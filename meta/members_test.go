package meta

import (
	"context"
	"strings"
	"testing"

	"strake/internal/errs"
	"strake/proto/pb"
)

func TestOnlyAnEmptyServerIsAddedAndByItsOwnName(t *testing.T) {
	first, foreign := cell(t, 1)[0], cell(t, 1)[0]
	must(api(t, first), pb.MetaClient.Status, &pb.StatusRequest{})
	must(api(t, foreign), pb.MetaClient.Status, &pb.StatusRequest{})
	for _, c := range []struct {
		what, address, says string
		want                errs.Kind
	}{
		{"nobody", "127.0.0.1:1", "does not answer", errs.Unavailable},
		{"a member under another name", strings.Replace(first.cfg.Advertise, "127.0.0.1", "localhost", 1), first.cfg.Advertise, errs.InvalidArgument},
		{"another cell's server", foreign.cfg.Advertise, "not empty", errs.Conflict},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		_, err := first.api.AddMember(ctx, &pb.AddMemberRequest{Address: c.address})
		cancel()
		if errs.KindOf(err) != c.want || !strings.Contains(err.Error(), c.says) || len(first.replica.Members()) != 1 {
			t.Fatalf("%s: got %v and the members %v, want %v that says %q", c.what, err, first.replica.Members(), c.want, c.says)
		}
	}
}
