package agentlogin

import (
	"cmp"
	"context"
	"crypto/x509"
	"os"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
)

// NodeSocket is where the node's agent listens.
const NodeSocket = "/run/strake-agent/agent.sock"

// callTimeout bounds each request for a certificate.
const callTimeout = 5 * time.Second

// Socket returns the socket of the agent to log in at, and whether STRAKE_AGENT named it. It
// returns "" if there is no agent, or if the user has credentials or has named a directory of them.
func Socket(credentialsDir string) (path string, named bool) {
	variable := os.Getenv("STRAKE_AGENT")
	path = cmp.Or(variable, NodeSocket)
	if _, err := os.Stat(path); err != nil || credentialsDir != "" {
		return "", false
	}
	if found, _ := identity.Locate("", identity.ClientRoles()...); found != "" {
		return "", false
	}
	return path, variable != ""
}

// Caller connects to the agent and calls one method. It returns the cell that the agent serves.
type Caller func(ctx context.Context, method string, params, result any) (cell string, err error)

// LogIn returns credentials that are renewed through the agent, and the addresses of its cell.
func LogIn(ctx context.Context, call Caller) (own *identity.Credentials, cell string, err error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, "", err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, "", err
	}
	files, cell, err := certify(ctx, call, public)
	if err != nil {
		return nil, "", err
	}
	files.Key = ca.EncodeKey(key)
	if own, err = identity.New(files); err != nil {
		return nil, "", err
	}
	own.Renew = func(ctx context.Context) ([]byte, error) {
		next, _, err := certify(ctx, call, public)
		if err != nil {
			return nil, err
		}
		chain, err := identity.ParseCertificates(next.Cert)
		if err != nil {
			return nil, err
		}
		// Otherwise the names that a running program uses would come to mean another tenant's.
		if id, _ := identity.Of(chain[0]); !id.ActsFor(own.Identity().Tenants[0]) {
			return nil, errs.New(errs.PermissionDenied, "", "the agent now maps this user to another tenant")
		}
		return next.Cert, nil
	}
	return own, cell, nil
}

// certify asks the agent for a certificate for a public key.
func certify(ctx context.Context, call Caller, publicKey []byte) (_ identity.Files, cell string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var r struct{ Certificate, CAs, Addresses string }
	cell, err = call(ctx, "login", map[string][]byte{"public_key": publicKey}, &r)
	return identity.Files{CA: []byte(r.CAs), Cert: []byte(r.Certificate)}, cmp.Or(r.Addresses, cell), err
}
