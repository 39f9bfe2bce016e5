package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"os"
	"sync"
	"time"

	"strake/client/agent"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
)

const agentLoginTimeout = 5 * time.Second

// agentLogin is the result of asking the node's agent for credentials.
type agentLogin struct {
	once sync.Once
	own  *identity.Credentials
	err  error // nil if no agent was asked
}

// FromAgent returns the credentials that the node's agent gets for a user who has none, or nil.
// They live in memory. An agent that STRAKE_AGENT names also supplies the cell, unless one is chosen.
func (a *App) FromAgent() *identity.Credentials {
	a.login.once.Do(func() {
		named := os.Getenv("STRAKE_AGENT")
		o := agent.Options{Socket: cmp.Or(named, agent.NodeSocket), Cell: a.Config.Cell, AnyCell: named != "" && !a.CellChosen(), Job: "strake-cli"}
		if _, err := os.Stat(o.Socket); err != nil || a.own != nil || a.Config.Credentials != "" {
			return
		}
		if found, _ := identity.Locate("", identity.ClientRoles()...); found != "" {
			return
		}
		own, cell, err := logInAtAgent(o)
		a.login.own, a.login.err = own, errs.Wrap(err, "get one from the agent")
		if err == nil && o.AnyCell {
			a.Config.Cell = cell
		}
	})
	return a.login.own
}

func logInAtAgent(o agent.Options) (own *identity.Credentials, cell string, err error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, "", err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, "", err
	}
	files, cell, err := askAgent(context.Background(), o, public)
	if err != nil {
		return nil, "", err
	}
	files.Key = ca.EncodeKey(key)
	if own, err = identity.New(files); err != nil {
		return nil, "", err
	}
	own.Renew = func(ctx context.Context) ([]byte, error) {
		next, _, err := askAgent(ctx, o, public)
		if err != nil {
			return nil, err
		}
		chain, err := identity.ParseCertificates(next.Cert)
		if err != nil {
			return nil, err
		}
		// Otherwise the names that a running command uses would come to mean another tenant's.
		if id, _ := identity.Of(chain[0]); !id.ActsFor(own.Identity().Tenants[0]) {
			return nil, errs.New(errs.PermissionDenied, "", "the agent now maps this user to another tenant")
		}
		return next.Cert, nil
	}
	return own, cell, nil
}

func askAgent(ctx context.Context, o agent.Options, publicKey []byte) (_ identity.Files, cell string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, agentLoginTimeout)
	defer cancel()
	conn, err := agent.Dial(ctx, o)
	if err != nil {
		return identity.Files{}, "", err
	}
	defer conn.Close()
	var r struct{ Certificate, CAs, Addresses string }
	err = conn.Call(ctx, "login", map[string][]byte{"public_key": publicKey}, &r)
	return identity.Files{CA: []byte(r.CAs), Cert: []byte(r.Certificate)}, cmp.Or(r.Addresses, conn.Agent.Cell), err
}
