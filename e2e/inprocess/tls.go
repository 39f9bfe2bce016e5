package inprocess

import (
	"strake/client"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
)

// PolicyOf returns the cell's policy for a new identity. Without Options.TLS it has no
// credentials.
func (c *Cell) PolicyOf(role identity.Role, name string, tenants ...string) network.Policy {
	c.t.Helper()
	policy := c.Policy
	if c.CA == nil {
		return policy
	}
	files, err := c.CA.Issue(ca.Request{Identity: identity.Identity{Role: role, Name: name, Tenants: tenants}})
	if err == nil {
		policy.Credentials, err = identity.New(files)
	}
	if err != nil {
		c.t.Fatalf("issue a certificate: %v", err)
	}
	return policy
}

// configAs adds the cell's addresses and a policy to a client's configuration.
func (c *Cell) configAs(policy network.Policy, cfg client.Config) client.Config {
	cfg.Addresses, cfg.Network = c.Address, policy.Network
	if policy.Credentials != nil {
		cfg.Credentials, cfg.TrustedFabric = &client.Credentials{Files: policy.Credentials, Optional: policy.Insecure}, policy.TrustedFabric
	}
	return cfg
}
