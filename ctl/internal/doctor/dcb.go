package doctor

import (
	"errors"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// From linux/dcbnl.h.
const (
	dcbHeader      = 4  // struct dcbmsg
	dcbCmdIEEEGet  = 21 // DCB_CMD_IEEE_GET
	dcbAttrIfname  = 1  // DCB_ATTR_IFNAME
	dcbAttrIEEE    = 13 // DCB_ATTR_IEEE
	dcbAttrIEEEPFC = 2  // DCB_ATTR_IEEE_PFC: a struct ieee_pfc, whose second byte is pfc_en
)

var errNoPFC = errors.New("the driver's reply has none")

// readPFC asks the kernel which priorities of an interface have PFC. That needs no privilege.
func readPFC(netdev string) (uint8, error) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	attributes := netlink.NewAttributeEncoder()
	attributes.String(dcbAttrIfname, netdev)
	body, err := attributes.Encode()
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(checkTimeout))); err != nil {
		return 0, err
	}
	replies, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: unix.RTM_GETDCB, Flags: netlink.Request},
		Data: append([]byte{unix.AF_UNSPEC, dcbCmdIEEEGet, 0, 0}, body...)})
	if err != nil {
		return 0, err
	}
	if len(replies) == 0 {
		return 0, errNoPFC
	}
	return decodePFC(replies[0].Data)
}

// decodePFC finds the mask of priorities in a reply to DCB_CMD_IEEE_GET.
func decodePFC(reply []byte) (uint8, error) {
	ieee := attribute(reply[min(len(reply), dcbHeader):], dcbAttrIEEE)
	if pfc := attribute(ieee, dcbAttrIEEEPFC); len(pfc) >= 2 {
		return pfc[1], nil
	}
	return 0, errNoPFC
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
