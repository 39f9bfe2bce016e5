package container

import (
	"context"
	"os"
	"path/filepath"

	"strake/e2e/archive/s3test"
)

const (
	// StoreCredentials is where every server of an attached cell has the store's credentials file.
	StoreCredentials = data + "/s3-credentials"
	// StoreBucket is the store's only bucket.
	StoreBucket = "backup"
)

// Store is an S3 server that outlives cells. Only attached cells can reach it. The engine removes it.
type Store struct {
	engine      *Engine
	container   string
	credentials string // a file on the host
}

// StartStore starts versitygw in a container. dir is a folder to work in.
func (e *Engine) StartStore(ctx context.Context, dir string) (*Store, error) {
	s := &Store{engine: e, container: e.prefix + "-s3", credentials: filepath.Join(dir, "credentials")}
	binary, err := s3test.Binary()
	if err == nil {
		err = copyFile(binary, filepath.Join(dir, "versitygw"))
	}
	if err == nil {
		err = os.WriteFile(s.credentials, s3test.CredentialsFile("http://s3:7070"), 0o644)
	}
	if err == nil {
		err = e.image(ctx, dir, s.container+":now", "FROM scratch\nCOPY versitygw /\nWORKDIR /data/"+StoreBucket+"\nENTRYPOINT [\"/versitygw\"]\n")
	}
	if err == nil {
		_, err = e.docker(ctx, append(append([]string{"network", "create", "--internal"}, e.label()...), s.container)...)
	}
	if err == nil {
		_, err = e.docker(ctx, append(append([]string{"run", "-d", "--name", s.container, "--network", s.container, "--cap-drop", "ALL",
			"--env", "ROOT_ACCESS_KEY=" + s3test.AccessKey, "--env", "ROOT_SECRET_KEY=" + s3test.SecretKey}, e.label()...),
			s.container+":now", "--quiet", "--port", ":7070", "posix", "/data")...)
	}
	return s, err
}

// Attach connects the store to a cell until the cell ends, and gives its servers the credentials.
func (s *Store) Attach(ctx context.Context, c *Cell) {
	c.t.Helper()
	_, err := s.engine.docker(ctx, "network", "connect", "--alias", "s3", c.network, s.container)
	c.must(err)
	c.owner.Cleanup(func() { _, _ = s.engine.docker(context.Background(), "network", "disconnect", c.network, s.container) })
	for _, n := range c.Servers() {
		_, err := s.engine.docker(ctx, "cp", s.credentials, n.Container()+":"+StoreCredentials)
		c.must(err)
	}
}
