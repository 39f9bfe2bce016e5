package trust

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// How often holders refresh, which bounds how long a revocation takes to reach them.
const (
	ServerInterval = 2 * time.Second
	ClientInterval = 30 * time.Second
)

// callTimeout bounds each call of a refresh.
const callTimeout = 3 * time.Second

// Keeper reloads credentials, follows the cell's CAs and revocations, and renews the
// certificate when it is due. One goroutine uses it at a time.
type Keeper struct {
	Credentials *identity.Credentials
	Leader      grpc.ClientConnInterface // see rpc.Meta.Leader
	Log         *slog.Logger

	revocations uint32
	outside     bool // the cell has an outside CA, and renews nothing
	warning     Warning
}

// Run refreshes at an interval until ctx ends.
func (k *Keeper) Run(ctx context.Context, interval time.Duration) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
			k.Refresh(ctx)
		}
	}
}

// Refresh brings the credentials up to date, and logs what it cannot do.
func (k *Keeper) Refresh(ctx context.Context) {
	reloaded := k.Credentials.Reload()
	k.Credentials.LogIgnored(k.Log)
	signer, followed := k.follow(ctx)
	var renewed error
	if !k.outside && ca.Due(k.Credentials.Leaf(), signer) {
		renewed = k.renew(ctx)
	}
	if ctx.Err() == nil {
		k.warning.Log(k.Log, errors.Join(reloaded, ignoreTransient(followed), ignoreTransient(renewed)))
	}
}

// ignoreTransient returns nil for errors that an outage or a difference of releases causes, because those are reported elsewhere.
func ignoreTransient(err error) error {
	if kind := errs.KindOf(err); kind == errs.Unavailable || kind == errs.Version {
		return nil
	}
	return err
}

// follow fetches and applies the cell's CAs and revocations. It returns the CA that signs new certificates,
// or nil if that is unknown.
func (k *Keeper) follow(ctx context.Context) (*x509.Certificate, error) {
	reply, err := call(ctx, pb.NewTrustClient(k.Leader).GetTrust, &pb.GetTrustRequest{Revocations: k.revocations})
	if err != nil {
		return nil, errs.Wrap(err, "get the cell's CAs and revocations")
	}
	k.revocations, k.outside = reply.GetRevocations(), len(reply.GetSigner()) == 0
	k.Credentials.Revoke(reply.GetRevoked())
	var restored error
	if reply.GetWantsRevocations() {
		_, err := call(ctx, pb.NewTrustClient(k.Leader).RestoreRevocations, &pb.RestoreRevocationsRequest{Subjects: k.Credentials.Revoked()})
		restored = errs.Wrap(err, "give the restored cell its revocations")
	}
	if k.outside {
		return nil, restored
	}
	signer, err := identity.ParseCertificates(reply.GetSigner())
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(reply.GetCas(), identity.EncodeCertificates(k.Credentials.CAs()...)) {
		err = k.Credentials.Update(identity.Files{CA: reply.GetCas()})
	}
	return signer[0], errors.Join(err, restored)
}

// Renew has a cell sign the policy's certificate again, now. It needs no quorum, except to
// learn a new CA.
func Renew(ctx context.Context, cell string, policy network.Policy, log *slog.Logger) error {
	meta, err := rpc.NewMeta(cell, policy)
	if err != nil {
		return err
	}
	defer meta.Close()
	own := policy.Credentials
	k := &Keeper{Credentials: own, Leader: meta.Leader(), Log: log}
	signs := func(ca *x509.Certificate) bool { return own.Leaf().CheckSignatureFrom(ca) == nil }
	if err := k.renew(ctx); err != nil || slices.ContainsFunc(own.CAs(), signs) {
		return err
	}
	_, err = k.follow(ctx) // without the new CA, the holder would lose access after the rotation
	return err
}

func (k *Keeper) renew(ctx context.Context) error {
	if err := k.Credentials.Writable(); err != nil {
		return errs.Wrap(err, "renew the certificate")
	}
	cert, err := k.signAgain(ctx)
	if err == nil {
		err = k.Credentials.Update(identity.Files{Cert: cert})
	}
	if err == nil {
		k.Log.Info("certificate renewed", "expires", k.Credentials.Leaf().NotAfter)
	}
	return errs.Wrap(err, "renew the certificate")
}

func (k *Keeper) signAgain(ctx context.Context) ([]byte, error) {
	if k.Credentials.Renew != nil {
		return k.Credentials.Renew(ctx)
	}
	reply, err := call(ctx, pb.NewIssuerClient(k.Leader).RenewCertificate, &pb.RenewCertificateRequest{Certificate: k.Credentials.Chain()})
	return reply.GetCertificate(), err
}

// call makes a call, and discards a reply that came without TLS.
func call[Q, R any](ctx context.Context, method func(context.Context, Q, ...grpc.CallOption) (*R, error), request Q) (*R, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var server peer.Peer
	reply, err := method(ctx, request, grpc.Peer(&server))
	if info, _ := server.AuthInfo.(network.AuthInfo); info.Peer.Role == identity.Insecure || err == nil && info.Peer.Role != identity.Meta {
		return nil, errs.New(errs.Unavailable, "", "the metadata server does not use TLS")
	}
	return reply, err
}

// Warning logs the failures of a periodic refresh, at most once an hour.
type Warning struct{ next time.Time }

// Log logs err unless it is nil, or the previous refresh failed too and was logged recently.
func (w *Warning) Log(log *slog.Logger, err error) {
	if err == nil {
		w.next = time.Time{}
	} else if time.Now().After(w.next) {
		w.next = time.Now().Add(time.Hour)
		log.Warn("cannot keep the credentials current", "err", err, "hint", errs.HintOf(err))
	}
}
