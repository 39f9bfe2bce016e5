package ctl

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/internal/identity"
)

func TestAdviceToRevokeSparesAMachineOfTheSameName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.stopChunkd(2)
		time.Sleep(15 * time.Second)
		c.ok("new", "server join --name 2 --token "+c.ok("0", "ca token --role chunk,admin"))
		dead, replacement := identity.KeyID(c.credentials("2", identity.Admin).Leaf()), identity.KeyID(c.credentials("new", identity.Admin).Leaf())
		advice := c.ok("0", "server rm 3 --yes")
		if !strings.Contains(advice, "retired: strake ca revoke "+dead) || strings.Contains(advice, replacement) || strings.Contains(advice, "revoke admin/") {
			t.Errorf("want only the key %s to be revoked:\n%s", dead, advice)
		}
		c.says("0", "ca revoke admin/2", "2 keys have this name")
		if out, notes, code := c.run("0", "ca revoke --yes "+dead); code != 0 || strings.Contains(out+notes, "check the spelling") {
			t.Errorf("the revocation of a listed key exits with %d:\n%s%s", code, out, notes)
		}
		c.ok("new", "volume ls")
	})
}

func TestARevokedCertificateIsNotRenewed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.hides("0", "ca renew", "revoked")
		c.ok("1", "ca revoke admin/0 --yes")
		time.Sleep(5 * time.Second)
		before := c.file("0/admin/tls.crt")
		c.refused("0", "ca renew", "permission-denied", "admin/0 is revoked")
		c.stop() // The metadata server has saved the revocation.
		c.refused("0", "ca renew", "permission-denied", "admin/0 is revoked")
		if c.file("0/admin/tls.crt") != before {
			t.Error("the certificate was replaced")
		}
	})
}

func TestADeadAddressDoesNotHideTheAdviceForAnExpiredCertificate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		dir := filepath.Join(c.dir, "brief")
		c.ok("0", "ca issue --role client --tenant default --name u --valid 1m --out "+dir)
		time.Sleep(2 * time.Minute)
		_, stderr, code := run("volume", "ls", "--credentials", dir, "--cell", "127.0.0.1:7499,"+secureAddresses)
		if _, hint, _ := strings.Cut(stderr, "try:"); code != 1 || strings.Contains(hint, "listens") || !strings.Contains(hint, "renew") {
			t.Errorf("exit %d: %s", code, stderr)
		}
	})
}
