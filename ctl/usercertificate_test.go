package ctl

import (
	"crypto/x509"
	"log/slog"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/trust"
)

func TestAUsersCertificateHasNoMoreAccessThanItsNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("0", "tenant create vision")
		c.ok("0", "tenant create speech")
		c.ok("gpu", "server join --name gpu --token "+c.ok("0", "ca token --role node --tenant vision,speech"))
		node, err := rpc.NewMeta(secureAddresses, network.Policy{Network: testNet, Credentials: c.credentials("gpu", identity.Node)})
		must(t, err)
		defer node.Close()
		key, err := ca.NewKey()
		must(t, err)
		public, err := x509.MarshalPKIXPublicKey(key.Public())
		must(t, err)
		get := func(tenant string) (*pb.GetUserCertificateReply, error) {
			return pb.NewTrustClient(node.Leader()).GetUserCertificate(pb.AsTenant(t.Context(), tenant), &pb.GetUserCertificateRequest{User: 7, PublicKey: public})
		}
		if _, err := get("robotics"); errs.KindOf(err) != errs.PermissionDenied {
			t.Errorf("for a tenant that the node lacks: %v", err)
		}
		reply, err := get("speech")
		must(t, err)
		must(t, identity.Files{CA: []byte(c.file("gpu/node/ca.crt")), Cert: reply.Certificate, Key: ca.EncodeKey(key)}.Write(c.dir+"/user"))
		c.says("user", "tenant ls", "speech")
		c.matches("0", "access ls", `uid7.gpu .* speech .* node/gpu `)
		own := c.credentials("user", identity.Client)
		if err := trust.Renew(t.Context(), secureAddresses, network.Policy{Network: testNet, Credentials: own}, slog.New(slog.DiscardHandler)); errs.KindOf(err) != errs.PermissionDenied {
			t.Errorf("a renewal without the agent: %v", err)
		}
		c.ok("0", "ca revoke node/gpu --yes")
		c.refused("user", "volume ls", "unauthenticated", "client/uid7.gpu is revoked")
		c.hides("0", "access ls", "uid7.gpu")

		node.Close()
		c.stop()
		peer, err := own.Verify([]*x509.Certificate{own.Leaf()}, x509.ExtKeyUsageClientAuth)
		must(t, err)
		ended := make(chan bool, 1)
		defer own.Watch(peer, func() { ended <- true })()
		if time.Sleep(61 * time.Minute); len(ended) == 0 {
			t.Error("a connection outlasts the certificate")
		}
	})
}
