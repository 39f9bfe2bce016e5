package status

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/state"
	"strake/meta/wire"
)

const (
	// scanWait is how long a caller waits for a new scan before it uses the previous one.
	scanWait = 500 * time.Millisecond
	// cheapScan is the duration up to which scans are repeated for every caller. After
	// a longer one the next waits scanPauseFactor times as long, which bounds their CPU use.
	cheapScan       = 50 * time.Millisecond
	scanPauseFactor = 50
)

// exposure is the result of a scan of all segments: the data that would be lost if one host failed.
type exposure struct {
	volumes map[layout.VolumeID]int // segments with more than m shards on one host
	hosts   []string                // the hosts that hold those shards
}

// exposureCache runs scans in the background, because they take seconds in a large cell.
// The zero value is ready.
type exposureCache struct {
	mu      sync.Mutex
	last    exposure      // guarded by mu
	applied uint64        // guarded by mu: the log index of the state that was scanned for last
	next    time.Time     // guarded by mu: the earliest start of the next scan
	running chan struct{} // guarded by mu: closed when the running scan ends; nil if none is running
}

// exposure returns the result of the newest scan. In a small cell, that is a scan of this view.
func (v *exposureCache) exposure(view *state.View, hosts placement.Hosts) exposure {
	if len(hosts.Names) < 2 || len(hosts.Names) == len(hosts.Of) {
		return exposure{} // a single host has its own warning, and a host with one device holds one shard
	}
	v.mu.Lock()
	if v.running == nil && v.applied != view.Applied() && !time.Now().Before(v.next) {
		v.running = make(chan struct{})
		go v.scan(view, hosts)
	}
	running := v.running
	v.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-time.After(scanWait):
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.last
}

func (v *exposureCache) scan(view *state.View, hosts placement.Hosts) {
	begun := time.Now()
	segments, crowded := view.LostWithAHost(hosts.Of)
	found := exposure{volumes: map[layout.VolumeID]int{}}
	view.EachVolume(func(vol *state.Volume) {
		if n := len(segments.Of(vol)); n > 0 {
			found.volumes[vol.ID] = n
		}
	})
	for _, host := range slices.Sorted(maps.Keys(crowded)) {
		found.hosts = append(found.hosts, hosts.Names[host])
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if took := time.Since(begun); took > cheapScan {
		v.next = time.Now().Add(scanPauseFactor * took)
	}
	close(v.running)
	v.last, v.applied, v.running = found, view.Applied(), nil
}

// checkHosts reports the volumes that the loss of one host would make unreadable.
func (rp *Reporter) checkHosts(view *state.View, o *overview, c *conditions) {
	hosts := o.hosts
	if len(hosts.Names) < 2 {
		warnOfOneHost(hosts, c)
		return
	}
	found := rp.exposureCache.exposure(view, hosts)
	var misplaced []string
	for _, tier := range layout.Tiers {
		misplaced = append(misplaced, checkHostsIn(view, tier, o.tiers[tier].hosts, found, c)...)
	}
	if len(misplaced) > 0 {
		c.problem(kindHostLoss, "%s", rp.misplacedText(view, names(view, misplaced), found))
	}
}

// checkHostsIn reports a tier's volumes that are too wide for its hosts, and returns the others
// that have exposed segments.
func checkHostsIn(view *state.View, tier layout.Tier, hosts placement.Hosts, found exposure, c *conditions) (misplaced []string) {
	var geometries []layout.Geometry
	tooWide := map[layout.Geometry][]string{}
	view.EachVolume(func(v *state.Volume) {
		if v.Tier != tier {
			return
		}
		if _, ok := hosts.Protect(v.Geometry); !ok {
			if tooWide[v.Geometry] == nil {
				geometries = append(geometries, v.Geometry)
			}
			tooWide[v.Geometry] = append(tooWide[v.Geometry], wire.UserName(view, v))
		} else if found.volumes[v.ID] > 0 {
			misplaced = append(misplaced, wire.UserName(view, v))
		}
	})
	for _, g := range geometries {
		c.problem(kindHostLoss, "%s", tooWideText(names(view, tooWide[g]), g, hosts))
	}
	return misplaced
}

// DefaultGeometry returns the geometry of a new volume for which none was chosen: the widest that fits the tier's
// servers and survives the loss of a host. If the tier has only one host, it is the widest that fits.
func (rp *Reporter) DefaultGeometry(view *state.View, tier layout.Tier) layout.Geometry {
	t := &rp.overview(view).tiers[tier]
	for _, g := range layout.DefaultGeometries() {
		if _, survives := t.hosts.Protect(g); survives && g.Shards() <= t.servers {
			return g
		}
	}
	return layout.DefaultGeometry(t.servers)
}

// CheckSurvivesHost refuses a geometry that would not survive the loss of a host, if the default one would.
func (rp *Reporter) CheckSurvivesHost(view *state.View, tier layout.Tier, g layout.Geometry) error {
	hosts := rp.overview(view).tiers[tier].hosts
	_, survives := hosts.Protect(g)
	if _, defaultSurvives := hosts.Protect(rp.DefaultGeometry(view, tier)); survives || !defaultSurvives {
		return nil
	}
	return errs.New(errs.InvalidArgument, "", "the geometry %v would not survive the loss of one of the %d hosts", g, len(hosts.Names))
}

// checkHostsOf is checkHosts for one volume.
func (rp *Reporter) checkHostsOf(view *state.View, o *overview, v *state.Volume, c *conditions) {
	hosts, own := o.hosts, o.tiers[v.Tier].hosts
	switch _, ok := own.Protect(v.Geometry); {
	case len(hosts.Names) < 2:
		warnOfOneHost(hosts, c)
	case !ok:
		c.problem(kindHostLoss, "%s", tooWideText(wire.Subject(view, v), v.Geometry, own))
	case v.Segments > 0 || v.Origin != 0:
		if found := rp.exposureCache.exposure(view, hosts); found.volumes[v.ID] > 0 {
			c.problem(kindHostLoss, "%s", rp.misplacedText(view, wire.Subject(view, v), found))
		}
	}
}

func warnOfOneHost(hosts placement.Hosts, c *conditions) {
	if len(hosts.Names) == 0 {
		return
	}
	name := ""
	if hosts.Names[0] != "" {
		name = " (" + hosts.Names[0] + ")"
	}
	c.warning(kindSingleHost, "the whole cell is on one host%s: no volume survives the loss of that host\n"+
		"for production, run chunk servers on several hosts, each with its own --domain", name)
}

func tooWideText(volumes string, g layout.Geometry, hosts placement.Hosts) string {
	text := fmt.Sprintf("%s would not survive the loss of one host: with geometry %v on %d hosts, one host gets more than %s of a segment\n"+
		"add hosts", volumes, g, len(hosts.Names), layout.CountText(int(g.M), "shard", "shards"))
	if widest, _ := hosts.Protect(g); widest.K > 0 {
		text += fmt.Sprintf(", or use a volume created with --k %d --m %d", widest.K, widest.M)
	}
	return text
}

func (rp *Reporter) misplacedText(view *state.View, volumes string, found exposure) string {
	return fmt.Sprintf("%s would not survive the loss of one host: segments have more shards than parity covers on %s\n%s",
		volumes, listed("host", found.hosts), rp.movesText(view, topology.Host))
}
