package client

import "strake/internal/identity"

// Credentials are a certificate, its key and the CAs of a cell that uses TLS.
type Credentials struct {
	*identity.Credentials
	// Optional also permits servers without TLS. It is for a cell that is moving to TLS.
	Optional bool

	found bool // nobody named them, so they may not be meant for a cell on loopback
}

// LoadCredentials reads a directory that `strake login` or `strake ca issue` wrote. Later
// changes to its files apply to new connections.
func LoadCredentials(dir string) (*Credentials, error) {
	c, err := identity.Load(dir)
	if err != nil {
		return nil, err
	}
	return &Credentials{Credentials: c}, nil
}
