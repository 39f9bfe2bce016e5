package examplecell

import (
	"flag"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/client/s3"
	"strake/e2e/archive/s3test"
)

// StartS3 starts a real S3 server on loopback, which has the empty bucket "bucket".
func StartS3() (config s3.Config, stop func()) {
	var run exampleRun
	server := s3test.Start(&run)
	config.CredentialsFile = filepath.Join(run.TempDir(), "credentials")
	if err := os.WriteFile(config.CredentialsFile, s3test.CredentialsFile(server.Endpoint), 0o600); err != nil {
		log.Panic(err)
	}
	return config, run.stop
}

// MainWithS3 is the TestMain of a package whose function Example calls StartS3. The server takes
// minutes to build, so that example runs only with the flag -archive, which `make test-archive` sets.
func MainWithS3(m *testing.M) {
	wanted := flag.Bool("archive", false, "run the example that needs an S3 server")
	flag.Parse()
	if !*wanted {
		skip := flag.Lookup("test.skip").Value
		_ = skip.Set(strings.TrimPrefix(skip.String()+"|^Example$", "|")) // Any string is valid.
	}
	m.Run()
}
