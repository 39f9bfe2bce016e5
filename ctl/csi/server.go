package csi

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"path"
	"sync"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"strake/client"
	"strake/ctl/csi/launcher"
	"strake/internal/errs"
	"strake/node/export/attach"
)

// DriverName is the name that StorageClasses and volumes refer to.
const DriverName = "strake"

// Config says which services to run.
type Config struct {
	Version string
	Tenants Tenants
	Logger  *slog.Logger

	Controller bool
	Cell       *client.Cell // the controller's connection to the cell
	// ReservationTTL is how long a reservation outlives the last running controller.
	ReservationTTL time.Duration

	Node     string // the name of this node; "" runs no node plugin
	Driver   string // the block device driver; "" picks the best available one
	Host     attach.Host
	Launcher launcher.Launcher
	// Program is the file that the node plugin offers to its launcher, or "".
	Program string
	// Dial connects the node plugin, when a call first needs the cell.
	Dial func(context.Context) (*client.Cell, error)
	// CellFile keeps the cell's ID across restarts and reboots.
	CellFile string
}

// Serve answers calls on l until ctx ends. It cancels the calls in flight, which their
// callers repeat.
func Serve(ctx context.Context, l net.Listener, cfg Config) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	server := grpc.NewServer(grpc.UnaryInterceptor(reportErrors(cfg.Logger)), grpc.WaitForHandlers(true))
	spec.RegisterIdentityServer(server, identity{version: cfg.Version})
	if cfg.Controller {
		c := &controller{cell: cfg.Cell, records: records{cfg.Cell}, tenants: cfg.Tenants, ttl: cfg.ReservationTTL, log: cfg.Logger}
		spec.RegisterControllerServer(server, c)
		tasks.Go(func() { c.maintain(ctx) })
	}
	if cfg.Node != "" {
		n := newNode(cfg)
		defer n.disconnect()
		defer server.Stop() // waits for the calls
		spec.RegisterNodeServer(server, n)
		if cfg.Program != "" {
			tasks.Go(func() { launcher.Offer(ctx, cfg.Launcher, cfg.Program, cfg.Logger) })
		}
	}
	tasks.Go(func() {
		<-ctx.Done()
		server.Stop()
	})
	if err := server.Serve(l); ctx.Err() == nil {
		return errs.As(err, errs.Unavailable, "serve CSI calls")
	}
	return nil
}

// reportErrors logs failed calls and gives their errors the codes of the specification.
// It logs no request, because those can hold secrets.
func reportErrors(log *slog.Logger) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		reply, err := handle(ctx, request)
		if _, isStatus := err.(interface{ GRPCStatus() *status.Status }); err == nil || isStatus {
			return reply, err
		}
		log.Warn("call failed", "call", path.Base(info.FullMethod), "err", err)
		message := err.Error()
		if hint := errs.HintOf(err); hint != "" {
			message += "; try: " + hint
		}
		return nil, status.Error(codeOf(errs.KindOf(err)), message)
	}
}

func codeOf(kind errs.Kind) codes.Code {
	switch kind {
	case errs.InvalidArgument:
		return codes.InvalidArgument
	case errs.NotFound:
		return codes.NotFound
	case errs.AlreadyExists:
		return codes.AlreadyExists
	case errs.NoSpace, errs.Overloaded, errs.TooLarge:
		return codes.ResourceExhausted
	case errs.OutOfRange:
		return codes.OutOfRange
	case errs.Conflict, errs.Busy, errs.LeaseHeld, errs.ReadOnly, errs.Version:
		return codes.FailedPrecondition
	case errs.Unauthenticated:
		return codes.Unauthenticated
	case errs.PermissionDenied:
		return codes.PermissionDenied
	case errs.Canceled:
		return codes.Canceled
	case errs.Deadline:
		return codes.DeadlineExceeded
	case errs.Internal, errs.Corrupt:
		return codes.Internal
	}
	return codes.Unavailable // tells the caller that the operation may have taken effect
}

func invalid(format string, args ...any) *errs.Error {
	return errs.New(errs.InvalidArgument, "", format, args...)
}

// required refuses a request that lacks a field.
func required(field, value string) error {
	if value == "" {
		return invalid("the request has no %s", field)
	}
	return nil
}

func missing(err error) bool { return errs.KindOf(err) == errs.NotFound }

// ignore drops an error of one kind, which makes a step idempotent.
func ignore(kind errs.Kind, err error) error {
	if errs.KindOf(err) == kind {
		return nil
	}
	return err
}

type identity struct {
	spec.UnimplementedIdentityServer
	version string
}

func (i identity) GetPluginInfo(context.Context, *spec.GetPluginInfoRequest) (*spec.GetPluginInfoResponse, error) {
	return &spec.GetPluginInfoResponse{Name: DriverName, VendorVersion: cmp.Or(i.version, "dev")}, nil
}

// GetPluginCapabilities describes the driver as a whole, whichever services this process runs.
func (identity) GetPluginCapabilities(context.Context, *spec.GetPluginCapabilitiesRequest) (*spec.GetPluginCapabilitiesResponse, error) {
	return &spec.GetPluginCapabilitiesResponse{Capabilities: []*spec.PluginCapability{
		{Type: &spec.PluginCapability_Service_{Service: &spec.PluginCapability_Service{Type: spec.PluginCapability_Service_CONTROLLER_SERVICE}}},
		{Type: &spec.PluginCapability_VolumeExpansion_{VolumeExpansion: &spec.PluginCapability_VolumeExpansion{Type: spec.PluginCapability_VolumeExpansion_ONLINE}}},
	}}, nil
}

// Probe does not ask the cell: restarting the driver would not end an outage there.
func (identity) Probe(context.Context, *spec.ProbeRequest) (*spec.ProbeResponse, error) {
	return &spec.ProbeResponse{}, nil
}
