package rpc

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/filespb"
	"strake/proto/pb"
	"strake/proto/rpcpolicy"
)

// methods returns every method of strake's services.
func methods() (list []string) {
	add := func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				list = append(list, fmt.Sprintf("/%s/%s", s.FullName(), s.Methods().Get(j).Name()))
			}
		}
		return true
	}
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_meta_proto.Package(), add)
	protoregistry.GlobalFiles.RangeFilesByPackage(filespb.File_names_proto.Package(), add)
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_operations_proto.Package(), add)
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_standbys_proto.Package(), add)
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_witness_proto.Package(), add)
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_leaves_proto.Package(), add)
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_links_proto.Package(), add)
	return list
}

func TestEveryMethodHasOneRule(t *testing.T) {
	if len(methods()) < 60 {
		t.Fatalf("found only %v", methods())
	}
	for _, method := range methods() {
		if _, known := rpcpolicy.Of(method); !known {
			t.Errorf("%s has no row in proto/rpcpolicy", method)
		}
	}
}

// call makes a call with an empty request.
func call(t *testing.T, client network.Policy, addr, method string) error {
	pool := NewPool(client)
	defer pool.Close()
	conn, err := pool.Get(addr)
	if err != nil {
		t.Fatal(err)
	}
	return pb.FromStatus(conn.Invoke(t.Context(), method, &pb.PeekRequest{}, &pb.PeekReply{}))
}

// serveAll serves every method, known or not, with an empty reply.
func serveAll(t *testing.T, policy network.Policy) string {
	l, err := policy.ListenFor(t.Context(), "127.0.0.1:0", network.Port{Protocol: network.Public})
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(append(ServerOptions(policy), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error { return s.SendMsg(&pb.PeekReply{}) }))...)
	go g.Serve(l)
	t.Cleanup(g.Stop)
	return l.Addr().String()
}

func TestCallsAreAuthorizedByRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		cell := identitytest.New(t, n)
		meta, chunk, client := cell.Policy(identity.Meta, "m"), cell.Policy(identity.Chunk, "c"), cell.Policy(identity.Client, "a", "acme")
		at := map[identity.Role]string{identity.Meta: serveAll(t, meta), identity.Chunk: serveAll(t, chunk)}
		for _, method := range methods() {
			policy, _ := rpcpolicy.Of(method)
			open := method == pb.Issuer_Join_FullMethodName || method == pb.Issuer_RenewCertificate_FullMethodName
			for role, addr := range at {
				if policy.Server&role == 0 {
					continue
				}
				if err := call(t, network.Policy{Network: n}, addr, method); !open && !errors.Is(err, errs.Unauthenticated) {
					t.Errorf("%s without a certificate: %v", method, err)
				}
			}
		}
		for _, c := range []struct {
			from   network.Policy
			to     identity.Role
			method string
			want   errs.Kind
		}{
			{client, identity.Meta, pb.Meta_OpenVolume_FullMethodName, errs.OK},
			{client, identity.Meta, pb.Meta_Backup_FullMethodName, errs.PermissionDenied},
			{client, identity.Meta, pb.Meta_RegisterServer_FullMethodName, errs.PermissionDenied},
			{client, identity.Chunk, pb.Chunk_DeleteShards_FullMethodName, errs.PermissionDenied},
			{chunk, identity.Chunk, pb.Chunk_DeleteShards_FullMethodName, errs.PermissionDenied},
			{meta, identity.Chunk, pb.Chunk_DeleteShards_FullMethodName, errs.OK},
			{chunk, identity.Chunk, pb.Links_Echo_FullMethodName, errs.OK},
			{client, identity.Chunk, pb.Links_Probe_FullMethodName, errs.PermissionDenied},
			{chunk, identity.Meta, pb.Issuer_CreateJoinToken_FullMethodName, errs.PermissionDenied},
			{cell.Policy(identity.Monitor, "p"), identity.Meta, pb.Meta_OpenVolume_FullMethodName, errs.PermissionDenied},
			{client, identity.Chunk, pb.Meta_OpenVolume_FullMethodName, errs.Unauthenticated}, // a chunk server poses as a metadata server
		} {
			if err := call(t, c.from, at[c.to], c.method); errs.KindOf(err) != c.want {
				t.Errorf("%s calls %s: %v, want %v", c.from.Credentials.Identity(), c.method, err, c.want)
			}
		}
		conn, err := grpc.NewClient("passthrough:///"+at[identity.Meta], meta.DialOptions()...)
		if err == nil {
			defer conn.Close()
			err = pb.FromStatus(conn.Invoke(t.Context(), "/strake.v1.Meta/Unlisted", &pb.PeekRequest{}, &pb.PeekReply{}))
		}
		if !errors.Is(err, errs.Version) {
			t.Errorf("a method without a rule: %v", err)
		}
	})
}

func TestAnAnonymousPeerHasOneCallAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		server := identitytest.New(t, n).Policy(identity.Meta, "m")
		l, err := server.ListenFor(t.Context(), "127.0.0.1:0", network.Port{Protocol: network.Public})
		if err != nil {
			t.Fatal(err)
		}
		g := grpc.NewServer(ServerOptions(server)...)
		RegisterHealth(g, func() error { time.Sleep(time.Second); return nil })
		go g.Serve(l)
		defer g.Stop()
		pool := NewPool(network.Policy{Network: n})
		defer pool.Close()
		conn, err := pool.Get(l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		results := make(chan error, 3)
		check := func() {
			_, err := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: Ready})
			results <- err
		}
		go check()
		synctest.Wait()
		check()
		second, first := <-results, <-results
		if check(); first != nil || second == nil || <-results != nil {
			t.Errorf("the first call: %v; one beside it: %v; or the next one failed", first, second)
		}
	})
}
