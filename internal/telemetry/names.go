package telemetry

import (
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"strake/internal/identity"
	"strake/internal/network"
)

// firstLoginUser is the lowest user ID that Linux distributions give to people.
const firstLoginUser = 1000

// hideNames passes the requests of operators to full. Other users of the machine get only the
// series that name no tenant, volume or job.
func hideNames(full http.Handler, all prometheus.Gatherer, log *slog.Logger) http.Handler {
	unnamed := handlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return slices.ContainsFunc(f.Metric, hasName) }), err
	}))
	var warn sync.Once
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if identity.FromContext(r.Context()).Name != "" || fromOperator(r) {
			full.ServeHTTP(w, r)
			return
		}
		warn.Do(func() {
			log.Warn("a scrape by an ordinary user omits the series of tenants, volumes and jobs", "hint", "scrape as a system user, or with a monitor certificate")
		})
		unnamed.ServeHTTP(w, r)
	})
}

func hasName(m *dto.Metric) bool {
	return slices.ContainsFunc(m.Label, func(l *dto.LabelPair) bool {
		return slices.Contains([]string{"tenant", "volume", "job", "job_name", "export"}, l.GetName())
	})
}

// fromOperator reports whether the socket at the other end of a loopback connection belongs to
// root, a system user or the process's own user.
func fromOperator(r *http.Request) bool {
	uid, ok := network.LoopbackUser(r)
	return ok && (uid < firstLoginUser || uid == os.Geteuid())
}
