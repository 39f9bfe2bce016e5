package inprocess

import (
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// metadataMethods returns the unary methods of every service of a metadata server.
func metadataMethods() (list []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage("strake.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				if m := service.Methods().Get(j); service.Name() != "Chunk" && service.Name() != "ArchiveJobs" && !m.IsStreamingServer() && m.Name() != "Peek" {
					list = append(list, m)
				}
			}
		}
		return true
	})
	slices.SortFunc(list, func(a, b protoreflect.MethodDescriptor) int {
		return strings.Compare(string(a.FullName()), string(b.FullName()))
	})
	return list
}

func newMessage(d protoreflect.MessageDescriptor) protoreflect.Message {
	t, _ := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	return t.New()
}

// objects names one object of each kind. The volume and its tag have the same name and the same ID.
type objects struct {
	tenant, name         string
	id, session, segment uint64
}

// rawClient sends any request as a tenant.
type rawClient struct {
	*rpc.Meta
	commands uint64
}

func dialRaw(t *testing.T, c *Cell, tenant string) *rawClient {
	conn := got[*rpc.Meta](t)(rpc.NewMeta(c.Address, c.Policy))
	t.Cleanup(conn.Close)
	conn.Tenant = tenant
	return &rawClient{Meta: conn}
}

func (r *rawClient) send(t *testing.T, m protoreflect.MethodDescriptor, request protoreflect.Message) (proto.Message, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if renewal, ok := request.Interface().(*pb.KeepSessionRequest); ok && renewal.Release == "" {
		renewal.Release = version.Release // Otherwise the leader would refuse all later calls on the connection unread.
	}
	reply := newMessage(m.Output()).Interface()
	return reply, r.Leader().Invoke(ctx, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), request.Interface(), reply)
}

// naming lists the request fields that can name an object. A field in neither list fails the test:
// decide whether it can name something of another tenant, and if so, check it in the RPC's rule.
var (
	naming = strings.Fields(`tenant to_tenant with name volume volumes snapshot tag job id ids origin session segment segments retired retired_map released unused settled`)
	inert  = strings.Fields(`command epoch rewind_epoch after most owner janitor wait_ms seen_event size_bytes k m class overcommit removed shrink now
		url stage tier tags barrier seq digest digest_v2 blocks blocks_v2 to_name stop by release force token resume resume_seq last_seq first_seq abandon
		map count shard_length avoid_servers urgent cleaning ahead length cut undecided accept_loss accept_after number covers page
		live_blocks own_blocks map_blocks flat server shard generation device kind offset detail mismatch took_ns others_ns sound ms reason
		bytes ops ttl_ms left_ms stall_ns bound dry_run unshare failed revocations certificate secret public_keys public_key replaces user ca_key
		reserve_space reserve space copies needed garbage reclaimable write_limit waiting shortage snapshots_stamp volume_stamp
		unmeasured data_shards rebased hidden checkpoint_bytes limit_bytes limit_ops files cache file_system any_geometry since_unix_ms until_unix_ms
		follows_compaction wide times_calls p99_ns timely late host flush partial weaken_clones address complete ticket leave wants_proof wait`)
)

// fill sets the naming fields of a request, each from the objects that pick returns for it. It
// returns the names of all scalar fields.
func (r *rawClient) fill(m protoreflect.Message, pick func(field string) objects) (names []string) {
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		name := string(f.Name())
		var v protoreflect.Value
		if f.Message() != nil && !f.IsMap() {
			v = protoreflect.ValueOfMessage(newMessage(f.Message()))
			names = append(names, r.fill(v.Message(), pick)...)
		} else {
			v, names = r.value(f, pick(name)), append(names, name)
		}
		if v.IsValid() && f.IsList() {
			m.Mutable(f).List().Append(v)
		} else if v.IsValid() {
			m.Set(f, v)
		}
	}
	return names
}

func (r *rawClient) value(f protoreflect.FieldDescriptor, o objects) protoreflect.Value {
	r.commands++
	values := map[protoreflect.Kind]map[protoreflect.Name]any{
		protoreflect.StringKind: {"tenant": o.tenant, "to_tenant": o.tenant, "with": o.tenant, "name": o.name, "volume": o.name, "snapshot": o.name,
			"job": o.tenant + "/" + o.name, "to_name": fmt.Sprint("clone", r.commands), "by": "me", "address": "node:1", "class": "training", "release": version.Release},
		protoreflect.Uint64Kind: {"id": o.id, "volume": o.id, "volumes": o.id, "snapshot": o.id, "origin": o.id, "tag": o.id, "session": o.session,
			"ids": o.segment, "segment": o.segment, "segments": o.segment, "retired": o.segment, "retired_map": o.segment, "released": o.segment, "unused": o.segment,
			"settled": o.segment, "command": r.commands, "epoch": uint64(2), "size_bytes": uint64(16 * mib), "ttl_ms": uint64(60_000)},
		protoreflect.Uint32Kind: {"count": uint32(1), "generation": uint32(1), "kind": uint32(errs.Corrupt), "newest_level": uint32(version.Newest)},
		protoreflect.Int64Kind:  {"bytes": int64(1)},
		protoreflect.BoolKind:   {"force": true, "follows_compaction": true},
	}
	return protoreflect.ValueOf(values[f.Kind()][f.Name()])
}

// furnish gives a tenant one object of each kind, and returns its writer.
func furnish(t *testing.T, c *Cell, tenant, name string) (objects, *client.Volume) {
	cell := got[*client.Cell](t)(client.Dial(t.Context(), c.Config(client.Config{Tenant: tenant, Owner: "secret-" + tenant})))
	t.Cleanup(cell.Abandon)
	createTagged(t, cell, name, name, pattern(1, mib))
	writer := open(t, cell, name, writing)
	meta := pb.NewMetaClient(dialRaw(t, c, tenant).Leader())
	v := got[*pb.GetVolumeReply](t)(meta.GetVolume(t.Context(), &pb.GetVolumeRequest{Name: name})).Volume
	segments := got[*pb.ListSegmentsReply](t)(meta.ListSegments(t.Context(), &pb.ListSegmentsRequest{Volume: v.Id})).Segments
	succeeds(t, errOf(cell.HoldTag(t.Context(), name+"@"+name, "secret-"+tenant)))
	return objects{tenant, name, v.Id, v.HolderSession, segments[0].Id}, writer
}

func TestNoRPCTellsAnotherTenantsObjectFromAMissingOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, raw := c.Dial(), dialRaw(t, c, "guest")
		victim, writer := furnish(t, c, "victim", "target")
		own, _ := furnish(t, c, "guest", "own")
		missing := objects{"absent", "unused", 9991, 9992, 9993}
		succeeds(t, errOf(admin.CloneVolume(ctx, "victim/target@target", "victim/secret-victim")))
		c.Eventually("the victim has a reservation", func() error {
			return errOf(dialTenant(t, c, "victim").Reserve(ctx, client.Reservation{Job: "target", Class: "training", Rate: client.Rate{Bytes: 1}, TTL: time.Hour}, false))
		})
		victimState := func() string {
			volumes := got[[]client.VolumeInfo](t)(admin.Volumes(ctx, "victim", false))
			jobs, _, err := admin.Reservations(ctx, "victim/target")
			tag := got[client.SnapshotInfo](t)(admin.Snapshot(ctx, "victim/target@target"))
			return fmt.Sprint(len(volumes), volumes[1].Size, volumes[1].Epoch, volumes[1].Holder, volumes[1].Snapshots, len(jobs), err, tag.Holds, tag.Clones)
		}
		before, echoes := victimState(), regexp.MustCompile(`victim|absent|target|unused|[0-9]+`)
		for _, m := range metadataMethods() {
			request := newMessage(m.Input())
			fields := raw.fill(request, func(string) objects { return missing })
			if _, err := raw.send(t, m, request); strings.Contains(fmt.Sprint(err), "concerns the whole cell") {
				continue
			}
			for _, varied := range slices.Compact(slices.Sorted(slices.Values(append(fields, "every field")))) {
				if !slices.Contains(naming, varied) && varied != "every field" {
					if !slices.Contains(inert, varied) {
						t.Errorf("%s: the field %s is not classified", m.Name(), varied)
					}
					continue
				}
				ask := func(other objects) string {
					request := newMessage(m.Input())
					raw.fill(request, func(field string) objects {
						return map[bool]objects{true: other, false: own}[field == varied || varied == "every field"]
					})
					reply, err := raw.send(t, m, request)
					if seen := fmt.Sprint(reply, err, errs.HintOf(err)); strings.Contains(seen, "secret-victim") || revealsVictim(reply.ProtoReflect(), victim) {
						t.Errorf("%s with %s of %s reveals %s", m.Name(), varied, other.tenant, seen)
					}
					return echoes.ReplaceAllString(fmt.Sprint(errs.KindOf(err), ": ", err, errs.HintOf(err)), "_")
				}
				// The first call may change the guest's own objects, so it is not compared.
				if _, a, b := ask(missing)+ask(victim), ask(victim), ask(missing); a != b {
					t.Errorf("%s with %s of another tenant: %s\nof nobody: %s", m.Name(), varied, a, b)
				}
				own.restore(t, raw)
			}
		}
		write(t, writer, pattern(2, block), 0)
		flush(t, writer)
		if after, status := victimState(), got[client.CellStatus](t)(admin.Status(ctx)); after != before || strings.Contains(fmt.Sprint(status.Problems), "victim") {
			t.Errorf("the victim had %s\nand has %s; the cell's problems: %v", before, after, status.Problems)
		}
	})
}

// restore replaces the session if a call has closed it.
func (o *objects) restore(t *testing.T, raw *rawClient) {
	meta := pb.NewMetaClient(raw.Leader())
	if _, err := meta.KeepSession(t.Context(), &pb.KeepSessionRequest{Session: o.session, Release: version.Release}); err != nil {
		raw.commands++
		o.session = got[*pb.OpenSessionReply](t)(meta.OpenSession(t.Context(), &pb.OpenSessionRequest{Command: raw.commands, FollowsCompaction: true})).Session
	}
}

// revealsVictim reports whether a reply describes an object of the victim.
func revealsVictim(m protoreflect.Message, victim objects) (found bool) {
	switch m := m.Interface().(type) {
	case *pb.Segment:
		return m.Volume == victim.id
	case *pb.Tenant:
		return m.Name == victim.tenant
	case interface{ GetTenant() string }:
		found = m.GetTenant() == victim.tenant
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				found = found || revealsVictim(v.List().Get(i).Message(), victim)
			}
		default:
			found = found || revealsVictim(v.Message(), victim)
		}
		return true
	})
	return found
}

func TestTenantsDoNotShareCommandIDs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, sessions := start(t, Options{Chunkds: 2}), map[uint64]string{}
		for _, tenant := range []string{"a", "b", "", "a"} {
			meta := pb.NewMetaClient(dialRaw(t, c, tenant).Leader())
			sessions[got[*pb.OpenSessionReply](t)(meta.OpenSession(t.Context(), &pb.OpenSessionRequest{Command: 7, Owner: "of " + tenant, FollowsCompaction: true})).Session] = tenant
		}
		if list := slices.Sorted(maps.Values(sessions)); !slices.Equal(list, []string{"", "a", "b"}) {
			t.Errorf("sessions: %v", sessions)
		}
	})
}

// spoilers each make one field of a request malformed, at any depth.
func spoilers(d protoreflect.MessageDescriptor) (list []func(protoreflect.Message)) {
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		list = append(list, func(m protoreflect.Message) { m.Clear(f) })
		extreme := protoreflect.ValueOf(map[protoreflect.Kind]any{
			protoreflect.StringKind: "/@\x00\n" + strings.Repeat("é", 1000), protoreflect.BytesKind: make([]byte, 1000), protoreflect.BoolKind: true,
			protoreflect.Uint64Kind: uint64(math.MaxUint64), protoreflect.Uint32Kind: uint32(math.MaxUint32), protoreflect.Int64Kind: int64(math.MinInt64),
			protoreflect.EnumKind: protoreflect.EnumNumber(99),
		}[f.Kind()])
		switch {
		case f.IsMap():
			continue
		case f.IsList():
			list = append(list, func(m protoreflect.Message) {
				for l := m.Mutable(f).List(); l.Len() <= 1<<16; {
					l.Append(l.NewElement())
				}
			})
		case extreme.IsValid():
			list = append(list, func(m protoreflect.Message) { m.Set(f, extreme) })
		}
		if f.Message() == nil {
			continue
		}
		for _, spoil := range spoilers(f.Message()) {
			list = append(list, func(m protoreflect.Message) {
				if f.IsList() {
					spoil(m.Get(f).List().Get(0).Message())
				} else {
					spoil(m.Mutable(f).Message())
				}
			})
		}
	}
	return list
}

func TestMalformedRequestsOfATenantHarmNobodyElse(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		_, writer := furnish(t, c, "victim", "target")
		own, _ := furnish(t, c, "guest", "own")
		admin, raw := c.Dial(), dialRaw(t, c, "guest")
		for _, m := range metadataMethods() {
			for i, spoil := range spoilers(m.Input()) {
				request := newMessage(m.Input())
				raw.fill(request, func(string) objects { return own })
				spoil(request)
				_, err := raw.send(t, m, request)
				if strings.Contains(fmt.Sprint(err), "concerns the whole cell") {
					break
				}
				// Some calls wait, for events or for a barrier, so a timeout is no failure by itself.
				if errs.KindOf(err) == errs.Internal || errs.KindOf(err) == errs.Unavailable && !answers(t, admin) {
					t.Fatalf("%s, malformed in way %d: %v", m.Name(), i, err)
				}
			}
			own.restore(t, raw)
		}
		write(t, writer, pattern(2, mib), 0)
		flush(t, writer)
		holds(t, writer, pattern(2, mib), 0)
	})
}

func answers(t *testing.T, admin *client.Cell) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	return errOf(admin.Status(ctx)) == nil
}
