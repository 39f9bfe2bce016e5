package janitor

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/client"
	"strake/files"
	"strake/files/server"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// nameServerHeaders is the number of stripes after which an index volume's map checkpoint is due. A name
// server that takes over must replay the stripes since the last checkpoint.
const nameServerHeaders = 16 << 10

// ServeNames lets a chunk server run name servers, until it calls stop. It is the value for chunkd.Config.ServeNames.
func (j *Janitor) ServeNames(on grpc.ServiceRegistrar) (metrics prometheus.Collector, stop func()) {
	host := server.NewHost(func(ctx context.Context) (files.Cell, func(), error) {
		cfg := j.config()
		cfg.Owner = ownerOf(layout.NameServerJob)
		cfg.Internal.MapHeaders = nameServerHeaders
		cell, err := client.Dial(ctx, cfg)
		if err != nil {
			return nil, nil, err
		}
		return cell.ForJob("", "").Internal().Files(), func() { _ = cell.Close() }, nil // at worst, the session expires
	}, j.log)
	audited, stopReports := j.reportWriters(host)
	filespb.RegisterNameServersServer(on, audited)
	return host.Metrics(), func() {
		host.Close()
		stopReports()
	}
}
