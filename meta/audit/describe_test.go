package audit

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/proto/pb"
)

func TestADryRunIsRecordedOnlyIfDenied(t *testing.T) {
	recorded := func(r *pb.ReserveRequest, result errs.Kind) bool {
		return call{method: pb.Meta_Reserve_FullMethodName, request: r, result: result, denied: isDenial(result)}.isRecorded()
	}
	dry := &pb.ReserveRequest{DryRun: true}
	if recorded(dry, errs.OK) {
		t.Error("a dry run is recorded")
	}
	if !recorded(dry, errs.PermissionDenied) || !recorded(&pb.ReserveRequest{}, errs.OK) {
		t.Error("a denied dry run or a reservation is not recorded")
	}
}

func TestArgumentsAreBoundedPrintableAndFreeOfSecrets(t *testing.T) {
	for want, request := range map[string]proto.Message{
		`name=v force=true`:                        &pb.AcquireLeaseRequest{Command: 7, Name: "v", Force: true, Token: 42},
		`url=s3://bucket/prefix`:                   &pb.EvictTagRequest{Url: "s3://user:password@bucket/prefix?signature", Digest: []byte("bytes")},
		`name="a result=ok" size_bytes=1`:          &pb.CreateVolumeRequest{Name: "a result=ok", SizeBytes: 1},
		`name=strake1_***`:                         &pb.RemoveClassRequest{Name: "strake1_TQ78-a_b"},
		`name=??[2J`:                               &pb.RemoveClassRequest{Name: "\n\x1b[2J"},
		`devices=1 devices=2 change=DRAIN`:         &pb.ChangeDevicesRequest{Devices: []uint64{1, 2}, Change: pb.ChangeDevicesRequest_DRAIN},
		"name=" + strings.Repeat("é", maxText/2-3): &pb.RemoveClassRequest{Name: strings.Repeat("é", maxText)},
	} {
		var args arguments
		if args.add(request.ProtoReflect()); clean(args.String()) != want {
			t.Errorf("got %s, want %s", clean(args.String()), want)
		}
	}
}

func TestAnErrorThatQuotesASecretIsWithheld(t *testing.T) {
	var args arguments
	args.add((&pb.Policy{CredentialsFile: "hunter2"}).ProtoReflect())
	if text := args.String() + args.errorText(errors.New("cannot read hunter2")); strings.Contains(text, "hunter2") {
		t.Error(text)
	}
}
