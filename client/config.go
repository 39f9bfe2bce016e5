package client

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"

	"strake/internal/configfile"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/agentlogin"
	"strake/internal/network/rdma"
	"strake/proto/agent/agentclient"
)

// LoadConfig finds the cell and the credentials that the strake command would use, and returns a
// configuration for [Dial]. Each setting comes from the first of these that has it:
//
//  1. The environment: STRAKE_CELL, STRAKE_TENANT, STRAKE_CREDENTIALS and so on.
//  2. The file that STRAKE_CONFIG names, or else /etc/strake/strake.toml if it exists.
//  3. The cell and the credentials that `strake login` saved.
//  4. For a user without credentials, a certificate from the node's agent. An agent that
//     STRAKE_AGENT names supplies its cell along with the certificate.
//
// If nothing names a cell, it is 127.0.0.1:7400, where `strake dev` listens. An etcd address that
// names no cell is returned as it is, for [Fleet] and [FindVolume].
//
// Errors: ErrNotFound if STRAKE_CONFIG names no file, and ErrInvalidArgument for a malformed file
// or setting. Dial reports problems with the credentials.
func LoadConfig(ctx context.Context) (Config, error) {
	file, err := readConfigFile()
	if err != nil {
		return Config{}, err
	}
	cfg, err := configFrom(file)
	if err != nil {
		return Config{}, errs.Wrap(err, "load the configuration")
	}
	if cfg.Addresses == "" {
		cfg.Addresses, _ = configfile.SavedCell(cfg.CredentialsDir)
	}
	cfg = cfg.withAgentLogin(ctx)
	if err := ctx.Err(); err != nil {
		return Config{}, errs.Wrap(err, "load the configuration")
	}
	cfg.Addresses = cmp.Or(cfg.Addresses, configfile.DefaultCell)
	return cfg, nil
}

func getenv(name string) string { return configfile.VariableText(os.Getenv(name)) }

func readConfigFile() (configfile.Values, error) {
	named := getenv("STRAKE_CONFIG")
	path := cmp.Or(named, configfile.DefaultPath)
	op := "read configuration " + path
	text, err := configfile.Read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && named == "":
		return configfile.Values{}, nil
	case errors.Is(err, fs.ErrNotExist):
		return configfile.Values{}, &Error{Op: op, Kind: ErrNotFound, Cause: err, Hint: "check the path in STRAKE_CONFIG"}
	case err != nil:
		return configfile.Values{}, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	values, unknown, err := configfile.Decode(text)
	if err == nil && len(unknown) > 0 {
		err = errs.New(errs.InvalidArgument, "", "unknown keys: %s", strings.Join(unknown, ", ")).
			WithHint("`strake config check` lists the valid keys")
	}
	return values, errs.As(err, errs.InvalidArgument, "%s", op)
}

// configFrom combines the environment with the file.
func configFrom(file configfile.Values) (cfg Config, err error) {
	setting := func(variable string, inFile any) string {
		return strings.TrimSpace(cmp.Or(getenv(variable), strings.Join(configfile.Texts(inFile), ",")))
	}
	cfg = Config{
		Addresses:  setting("STRAKE_CELL", file.Cell),
		Tenant:     setting("STRAKE_TENANT", file.Tenant),
		Job:        setting("STRAKE_JOB", nil),
		Class:      setting("STRAKE_CLASS", nil), // The file's class is only for new volumes.
		RDMADevice: setting("STRAKE_RDMA_DEVICE", file.RDMADevice),
		rdmaPKey:   setting("STRAKE_RDMA_PKEY", file.RDMAPKey),
		loaded:     true,
	}
	cfg.CredentialsDir, err = configfile.CredentialsDir(setting(identity.Variable, file.Credentials), getenv("HOME"))
	if err != nil {
		return Config{}, err
	}
	fabric := setting("STRAKE_TRUSTED_FABRIC", file.TrustedFabric)
	trusted, ok := configfile.Switch(cmp.Or(fabric, "false"))
	if !ok {
		return Config{}, errs.New(errs.InvalidArgument, "", "trusted-fabric is %q, but must be true or false", fabric)
	}
	cfg.TrustedFabric = trusted
	mode, memory := setting("STRAKE_RDMA", file.RDMA), setting("STRAKE_RDMA_MEMORY", file.RDMAMemory)
	parsed, err := rdma.Parse(mode, cfg.RDMADevice, memory, cfg.rdmaPKey)
	cfg.RDMA, cfg.RDMAMemory = string(parsed.Mode), parsed.Memory
	return cfg, err
}

// withAgentLogin gets a certificate from the agent if the user has none. A failure is not yet an
// error, because a cell without TLS needs no certificate.
func (c Config) withAgentLogin(ctx context.Context) Config {
	socket, named := agentlogin.Socket(c.CredentialsDir)
	if socket == "" {
		return c
	}
	if !named {
		c.Addresses = cmp.Or(c.Addresses, configfile.DefaultCell)
	}
	own, cell, err := agentlogin.LogIn(ctx, agentclient.Options{Socket: socket, Cell: c.Addresses, Job: "strake-login"}.CallOnce)
	if err != nil {
		c.loginErr = err
		return c
	}
	c.Credentials = &Credentials{Files: own}
	c.Addresses = cmp.Or(c.Addresses, cell)
	return c
}

// explainLogin adds the failure of the agent's login to an error that resulted from it.
func (c Config) explainLogin(err error) error {
	if c.loginErr == nil || !identity.PresentedNone(err) {
		return err
	}
	return errs.New(errs.KindOf(err), "", "%v: get one from the agent: %v", err, c.loginErr).
		WithHint("ask an administrator for a token, and run: strake login")
}
