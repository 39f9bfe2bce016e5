package doctor

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// From linux/dcbnl.h.
const (
	dcbHeader       = 4  // struct dcbmsg
	dcbCmdIEEEGet   = 21 // DCB_CMD_IEEE_GET
	dcbAttrIfname   = 1  // DCB_ATTR_IFNAME
	dcbAttrIEEE     = 13 // DCB_ATTR_IEEE
	dcbAttrIEEEPFC  = 2  // DCB_ATTR_IEEE_PFC: a struct ieee_pfc, whose second byte is pfc_en
	dcbAttrAppTable = 3  // DCB_ATTR_IEEE_APP_TABLE
	dcbAttrApp      = 1  // DCB_ATTR_IEEE_APP: a struct dcb_app, which has a selector, a priority and two bytes of protocol
	dcbAppBytes     = 4
	dcbSelectorDSCP = 5 // IEEE_8021QAZ_APP_SEL_DSCP: the protocol is a DSCP
)

// DCB is an interface's settings for data center bridging.
type DCB struct {
	PFC uint8 // a bit for each priority that has priority flow control
	// Priorities has the priority of each DSCP in the application table. An adapter trusts the DSCP only if
	// the table has such entries.
	Priorities map[uint8]uint8
}

var errNoPFC = errors.New("the driver's reply has none")

// readDCB asks the kernel for the settings of an interface. That needs no privilege.
func readDCB(netdev string) (DCB, error) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return DCB{}, err
	}
	defer conn.Close()
	attributes := netlink.NewAttributeEncoder()
	attributes.String(dcbAttrIfname, netdev)
	body, err := attributes.Encode()
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(checkTimeout))); err != nil {
		return DCB{}, err
	}
	replies, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: unix.RTM_GETDCB, Flags: netlink.Request},
		Data: append([]byte{unix.AF_UNSPEC, dcbCmdIEEEGet, 0, 0}, body...)})
	if err != nil {
		return DCB{}, err
	}
	if len(replies) == 0 {
		return DCB{}, errNoPFC
	}
	return decodeDCB(replies[0].Data)
}

// decodeDCB decodes a reply to DCB_CMD_IEEE_GET.
func decodeDCB(reply []byte) (DCB, error) {
	ieee := attribute(reply[min(len(reply), dcbHeader):], dcbAttrIEEE)
	if pfc := attribute(ieee, dcbAttrIEEEPFC); len(pfc) >= 2 {
		return DCB{PFC: pfc[1], Priorities: decodePriorities(attribute(ieee, dcbAttrAppTable))}, nil
	}
	return DCB{}, errNoPFC
}

// decodePriorities returns the entries for DSCPs in an application table. Of several for one DSCP, it keeps the highest.
func decodePriorities(table []byte) map[uint8]uint8 {
	found := map[uint8]uint8{}
	d, err := netlink.NewAttributeDecoder(table)
	for err == nil && d.Next() {
		app := d.Bytes()
		if d.Type() == dcbAttrApp && len(app) >= dcbAppBytes && app[0] == dcbSelectorDSCP {
			dscp := uint8(binary.NativeEndian.Uint16(app[2:]))
			found[dscp] = max(found[dscp], app[1])
		}
	}
	return found
}

// attribute returns the value of a netlink attribute, or nil.
func attribute(list []byte, kind uint16) []byte {
	d, err := netlink.NewAttributeDecoder(list)
	for err == nil && d.Next() {
		if d.Type() == kind {
			return d.Bytes()
		}
	}
	return nil
}
