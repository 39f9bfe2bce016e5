package archivecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"strake/client/archive"
	"strake/ctl/cli"
	"strake/internal/errs"
)

func keyFlag(c *cobra.Command, path *string) {
	c.Flags().StringVar(path, "encryption-key", "", "file from strake archive keygen or age-keygen that encrypts and decrypts the archives")
}

// checkKeyFlag refuses an empty name, as from an unset shell variable, which would turn encryption off.
func checkKeyFlag(c *cobra.Command, path string) error {
	if path == "" && c.Flags().Changed("encryption-key") {
		return cli.Usagef("--encryption-key is empty; name a file, or leave the flag out")
	}
	if unencrypted, _ := c.Flags().GetBool("unencrypted"); unencrypted && path != "" {
		return cli.Usagef("--unencrypted does not go with --encryption-key")
	}
	return nil
}

// checkKeyMode warns of a key file that other users can read. As with a TLS key, a file that root owns may
// be group-readable.
func (a *app) checkKeyMode(path string) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return
	}
	others := fs.FileMode(0o044)
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid == 0 {
		others = 0o004
	}
	if info.Mode()&others != 0 {
		a.NewNotes().Add(fmt.Sprintf("other users can read the key in %s, whose mode is %04o; run: chmod 600 %[1]s", path, info.Mode().Perm()))
	}
}

func (a *app) keygen() *cobra.Command {
	return &cobra.Command{
		Use: "keygen FILE", Short: "create a key that encrypts archives", Args: cli.ExactArgs(1),
		Long:    "Write a new key for --encryption-key into a file that only you can read. Keep a copy outside the\ncell and outside the store: without the key, nobody can restore the archives.",
		Example: "  strake archive keygen /etc/strake/archive.key",
		RunE: func(_ *cobra.Command, args []string) error {
			id, err := writeKey(args[0])
			if errors.Is(err, fs.ErrExist) {
				return errs.New(errs.AlreadyExists, "create a key", "%s exists, and archives may need it", args[0]).WithHint("use another name")
			} else if err != nil {
				return errs.As(err, errs.InvalidArgument, "create a key")
			}
			return a.Print(map[string]string{"file": args[0], "key": id}, func(w io.Writer) {
				fmt.Fprintf(w, "wrote key %s to %s\nkeep a copy elsewhere: without it, its archives cannot be restored\n", id, args[0])
			})
		},
	}
}

func writeKey(path string) (id string, _ error) {
	key, err := archive.NewKey()
	if err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = f.Write(key)
	if err := cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	return new(archive.Store).UseKeyFile(path)
}
