package nvmet

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"strake/client"
)

// controllersPerGateway is the size of each gateway's range of controller ids. An
// initiator rejects a second path whose controller has the id of the first.
const controllersPerGateway = 4000

// port is the address that the target listens on while a subsystem is linked to it.
type port struct{ node }

// createPort creates a port with the first free number in the gateway's range.
func createPort(c Config) (port, error) {
	for id := c.MultipathID*controllersPerGateway + 1; id <= math.MaxUint16; id++ {
		p := port{node(root).child("ports", strconv.Itoa(id))}
		if err := p.create(); !errors.Is(err, fs.ErrExist) {
			return p, err
		}
	}
	return port{}, client.NewError(client.ErrNoSpace, "", "every port number is in use")
}

func (p port) configure(c Config) error {
	family := "ipv6"
	if c.Listen.Addr().Is4() {
		family = "ipv4"
	}
	return p.set(attribute{"addr_trtype", c.Transport}, attribute{"addr_adrfam", family},
		attribute{"addr_traddr", c.Listen.Addr().String()}, attribute{"addr_trsvcid", strconv.Itoa(int(c.Listen.Port()))})
}

// setAccessible sets the ANA state of a group. Initiators send I/O only to an accessible path.
func (p port) setAccessible(group int, accessible bool) error {
	g := p.child("ana_groups", strconv.Itoa(group))
	if err := g.create(); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if accessible {
		return g.set(attribute{"ana_state", "optimized"})
	}
	return g.set(attribute{"ana_state", "inaccessible"})
}

// publish lets initiators connect to a subsystem.
func (p port) publish(s subsystem) error {
	err := p.link("subsystems", s.node)
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		return client.NewError(client.ErrBusy, "", "the port is in use").WithHint("stop the process that holds it, or choose another address")
	case errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV):
		return client.NewError(client.ErrInvalidArgument, "", "no %s interface of this machine has that address", p.get("addr_trtype")).
			WithHint("`ip address` lists the addresses, and `rdma link` the interfaces with RDMA")
	}
	return err
}

// withdraw drops a subsystem's connections. It does not wait for their requests.
func (p port) withdraw(s subsystem) error { return p.child("subsystems", s.name()).remove() }

// withdrawAll drops all connections and stops listening.
func (p port) withdrawAll() error { return p.removeChildren("subsystems") }

func (p port) destroy() error {
	_ = p.removeChildren("ana_groups") // group 1 is removed only with the port
	return p.remove()
}

// subsystem is an NVMe subsystem with one namespace.
type subsystem struct{ node }

func subsystemNamed(nqn string) subsystem { return subsystem{node(root).child("subsystems", nqn)} }

func (s subsystem) namespace() node { return s.child("namespaces", "1") }

// configure sets up everything but the namespace's device.
func (s subsystem) configure(c Config, id identity, group int) error {
	first, anyHost := c.MultipathID*controllersPerGateway+1, "1"
	if len(c.Hosts) > 0 {
		anyHost = "0"
	}
	err := s.set(attribute{"attr_model", "strake"}, attribute{"attr_serial", id.serial}, attribute{"attr_allow_any_host", anyHost},
		attribute{"attr_cntlid_min", strconv.Itoa(first)}, attribute{"attr_cntlid_max", strconv.Itoa(first + controllersPerGateway - 1)})
	for _, h := range c.Hosts {
		err = errors.Join(err, s.link("allowed_hosts", hostNamed(h.NQN)))
	}
	if err = errors.Join(err, s.namespace().create()); err != nil {
		return err
	}
	return s.namespace().set(attribute{"device_uuid", id.uuid}, attribute{"device_nguid", id.uuid}, attribute{"ana_grpid", strconv.Itoa(group)})
}

func (s subsystem) enable(device string) error {
	return s.namespace().set(attribute{"device_path", device}, attribute{"enable", "1"})
}

// announceSize notifies the initiators that the device has grown.
func (s subsystem) announceSize() error { return s.namespace().set(attribute{"revalidate_size", "1"}) }

// destroy removes a subsystem that is not linked to any port. It waits for the requests in flight.
func (s subsystem) destroy() error {
	return errors.Join(s.removeChildren("namespaces"), s.removeChildren("allowed_hosts"), s.remove())
}

func hostNamed(nqn string) node { return node(root).child("hosts", nqn) }

// createHost registers a host. The kernel keeps one entry for each host, which all
// subsystems share, and refuses to remove it while one of them uses it.
func createHost(h Host) error {
	n := hostNamed(h.NQN)
	if n.remove() != nil {
		if n.get("dhchap_key") == h.Secret && n.get("dhchap_ctrl_key") == h.ControllerSecret {
			return nil
		}
		return client.NewError(client.ErrConflict, "", "another export on this machine has different secrets for that host").
			WithHint("the kernel keeps one pair of secrets for each host: use the same ones in all exports")
	}
	if err := n.create(); err != nil || h.Secret == "" {
		return err
	}
	if !exists(string(n.child("dhchap_key"))) {
		return client.NewError(client.ErrVersion, "", "this kernel's NVMe target has no DH-HMAC-CHAP").
			WithHint("use a kernel that is built with CONFIG_NVME_TARGET_AUTH")
	}
	for _, a := range []attribute{{"dhchap_key", h.Secret}, {"dhchap_ctrl_key", h.ControllerSecret}} {
		if a.value == "" {
			continue
		}
		// By default, every user may read the secrets.
		if err := os.Chmod(string(n.child(a.name)), 0o600); err != nil {
			return err
		}
		if err := n.set(a); err != nil {
			return err
		}
	}
	return n.set(attribute{"dhchap_dhgroup", "ffdhe2048"})
}
