package server

import (
	"google.golang.org/grpc"

	"strake/meta/backup"
	"strake/proto/pb"
)

// backupPart is how much of a backup goes in one message, in bytes.
const backupPart = 256 << 10

// Backup implements pb.MetaServer. It sends a point-in-time copy of the state, which includes
// everything that was acknowledged before the call.
func (s *Server) Backup(_ *pb.BackupRequest, to grpc.ServerStreamingServer[pb.BackupPart]) error {
	view, err := s.names.ViewForBackup(to.Context())
	if err != nil {
		return err
	}
	about := backup.About{Cell: uint64(view.Cell().ID), Applied: view.Applied(), AtUnix: s.nowUnix()}
	for _, m := range s.opts.Replica.Members() {
		about.Members = append(about.Members, m.Address)
	}
	w, err := backup.NewWriter(&parts{to: to}, about)
	if err != nil {
		return err
	}
	if _, err := view.Snapshot().WriteTo(w); err != nil {
		return err
	}
	return w.Close()
}

// parts is an io.Writer that sends the data as a stream of BackupPart messages.
type parts struct {
	to grpc.ServerStreamingServer[pb.BackupPart]
}

// Write implements io.Writer.
func (p *parts) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		part := b[n:min(len(b), n+backupPart)]
		if err = p.to.Send(&pb.BackupPart{Data: part}); err == nil {
			n += len(part)
		}
	}
	return n, err
}
