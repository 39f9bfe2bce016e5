package s3

import (
	"context"
	"os"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// keys is a credentials.Provider that follows rotations of the credentials file, because a
// transfer can outlast a session token.
type keys struct {
	cfg      Config
	endpoint string
	web      *webIdentity // nil means the keys are static
	current  atomic.Pointer[credentials.Static]
}

func newKeys(cfg Config, s settings) *keys {
	k := &keys{cfg: cfg, endpoint: s["endpoint_url"]}
	k.set(s)
	return k
}

func (k *keys) set(s settings) {
	k.current.Store(&credentials.Static{Value: credentials.Value{AccessKeyID: s[accessKey], SecretAccessKey: s[secretKey],
		SessionToken: s[sessionToken], SignerType: credentials.SignatureV4}})
}

// renew gets temporary keys, if the current ones are missing or about to expire.
func (k *keys) renew(ctx context.Context, refused string) error {
	if k.web == nil {
		return nil
	}
	value, err := k.web.get(ctx, refused)
	if err == nil {
		k.current.Store(&credentials.Static{Value: value})
	}
	return err
}

// reload reads the keys again, and reports whether they differ from the refused ones. It ignores
// keys that are meant for another endpoint.
func (k *keys) reload(ctx context.Context, refused *credentials.Static) bool {
	if k.web != nil {
		return k.renew(ctx, refused.SessionToken) == nil
	}
	if s, err := k.cfg.resolve(os.Getenv); err == nil && s["endpoint_url"] == k.endpoint {
		k.set(s)
	}
	return *k.current.Load() != *refused
}

// RetrieveWithCredContext implements credentials.Provider.
func (k *keys) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	return k.current.Load().RetrieveWithCredContext(c)
}

// Retrieve implements credentials.Provider.
func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider. It keeps minio-go from caching the keys.
func (*keys) IsExpired() bool { return true }
