package cli

import (
	"context"
	"sync"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/agentlogin"
	"strake/proto/agent/agentclient"
)

// agentLogin is the result of asking the node's agent for credentials.
type agentLogin struct {
	once sync.Once
	own  *identity.Credentials
	err  error // nil if no agent was asked
}

// FromAgent returns the credentials that the node's agent obtains for a user who has none, or nil. They are
// kept only in memory. An agent that STRAKE_AGENT names also supplies the cell's address, unless a cell is
// configured.
func (a *App) FromAgent() *identity.Credentials {
	a.login.once.Do(func() {
		socket, named := agentlogin.Socket(a.Config.Credentials)
		if socket == "" || a.own != nil {
			return
		}
		o := agentclient.Options{Socket: socket, Cell: a.Config.Cell, AnyCell: named && !a.CellChosen(), Job: "strake-cli"}
		own, cell, err := agentlogin.LogIn(context.Background(), o.CallOnce)
		a.login.own, a.login.err = own, errs.Wrap(err, "get one from the agent")
		if err == nil && o.AnyCell {
			a.Config.Cell = cell
		}
	})
	return a.login.own
}
