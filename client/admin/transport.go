package admin

import "strake/proto/pb"

// TransportInfo describes which transport, RDMA or TCP, a chunk server's data connections use.
type TransportInfo struct {
	// RDMADevice is the DEVICE:PORT:GID of its address. If it is empty, NoRDMA says why.
	RDMADevice      string     `json:"rdma_device,omitempty"`
	NoRDMA          *RDMACause `json:"no_rdma,omitempty"`
	RDMAConnections uint32     `json:"rdma_connections"`
	TCPConnections  uint32     `json:"tcp_connections"`
	// Required says that the server refuses TCP. Its Fallbacks are then connections that it refused.
	Required bool `json:"required"`
	// Fallbacks are the reasons for the TCP connections that are open, or began in the last 10 minutes.
	Fallbacks []RDMACause `json:"fallbacks,omitempty"`
}

// RDMACause says why RDMA is not used.
type RDMACause struct {
	Reason string `json:"reason"` // not-offered, not-built, off, loopback, no-device, no-driver, memory, no-path, timeout, failed
	Detail string `json:"detail"`
	Peer   string `json:"peer,omitempty"` // peer of the latest such connection
	Open   uint32 `json:"open,omitempty"` // number of such connections that are open
}

// RDMAStatus sums up the transports of the chunk servers that are up.
type RDMAStatus struct {
	Servers         uint32 `json:"servers"` // servers that have a working RDMA device
	RDMAConnections uint32 `json:"rdma_connections"`
	TCPConnections  uint32 `json:"tcp_connections"`
}

func transportFromPB(t *pb.Transport) *TransportInfo {
	if t == nil {
		return nil
	}
	cause := func(c *pb.RdmaCause) RDMACause { return RDMACause{c.Reason, c.Detail, c.Peer, c.Open} }
	info := &TransportInfo{RDMADevice: t.RdmaDevice, RDMAConnections: t.RdmaConnections, TCPConnections: t.TcpConnections, Required: t.Required}
	if t.NoRdma != nil {
		info.NoRDMA = new(cause(t.NoRdma))
	}
	for _, c := range t.Fallbacks {
		info.Fallbacks = append(info.Fallbacks, cause(c))
	}
	return info
}

func rdmaStatusFromPB(s *pb.RdmaStatus) *RDMAStatus {
	if s == nil {
		return nil
	}
	return &RDMAStatus{s.Servers, s.RdmaConnections, s.TcpConnections}
}
