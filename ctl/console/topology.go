package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"strake/client"
	"strake/ctl/console/watch"
	"strake/internal/layout"
)

const (
	pageRacks = 24
	// rackTiles is how many servers of a rack are drawn. Those with problems come first.
	rackTiles = 48
)

// space is the capacity and usage of a set of devices, in bytes.
type space struct{ Total, Used, Reserved, Other uint64 }

func (s *space) add(o space) {
	*s = space{s.Total + o.Total, s.Used + o.Used, s.Reserved + o.Reserved, s.Other + o.Other}
}

// Taken returns the bytes that are not free.
func (s space) Taken() uint64 { return min(s.Total, s.Used+s.Reserved+s.Other) }

// Own returns the space without the files of other programs.
func (s space) Own() space {
	return space{Total: s.Total - min(s.Total, s.Other), Used: s.Used, Reserved: s.Reserved}
}

// Free returns the bytes that can still be reserved.
func (s space) Free() uint64 { return s.Total - s.Taken() }

// Fill returns the fraction of the space that is taken, ignoring the space of other programs' files. It is
// 1 if nothing is free.
func (s space) Fill() float64 {
	if s.Total > 0 && s.Free() == 0 {
		return 1
	}
	own := s.Own()
	return ratio(float64(own.Taken()), float64(own.Total))
}

// Level returns the fill in fifths, from 0 to 4.
func (s space) Level() int { return min(4, int(5*s.Fill())) }

// Tight reports whether the space is nearly full, by the threshold at which `strake status` warns of a
// device without garbage.
func (s space) Tight() bool {
	return s.Total > 0 && layout.Warn(s.Total-min(s.Total, s.Other), s.Used+s.Reserved)
}

type device struct {
	client.DeviceInfo
	Space space
}

type server struct {
	client.ServerInfo
	Rack, Host string
	Space      space
	DevicesUp  int
	Condition  string // State, or what is wrong with a server that is up
	Traffic    watch.Traffic
}

// Troubled reports whether the server needs attention.
func (s server) Troubled() bool { return s.Condition != "up" && s.Condition != "drained" }

// rack is the failure domain above some hosts.
type rack struct {
	Name     string // empty for servers whose domain is only a host
	Space    space
	Servers  int
	Troubled int
	Tiles    []server
	Hidden   int // servers without a tile
}

func deviceOf(d client.DeviceInfo) device {
	return device{d, space{d.TotalBytes, d.UsedBytes, d.ReservedBytes, d.OtherBytes}}
}

func serverOf(info client.ServerInfo, load watch.Load) server {
	info.Domain = layout.CleanDomain(info.Domain)
	cut := strings.LastIndex(info.Domain, "/")
	s := server{ServerInfo: info, Rack: info.Domain[:max(cut, 0)], Host: info.Domain[cut+1:], Condition: "up", Traffic: load.Servers[info.ID]}
	for _, d := range info.Devices {
		if d.State != "dead" {
			s.Space.add(deviceOf(d).Space)
		}
		switch d.State {
		case "up":
			s.DevicesUp++
		case "down", "limping":
			s.Condition = "impaired"
		case "draining":
			if s.Condition == "up" {
				s.Condition = d.State
			}
		}
	}
	if info.State != "up" {
		s.Condition = info.State
	} else if info.Drained {
		s.Condition = "drained"
	}
	return s
}

// servers returns all chunk servers: those with problems first, then by ID.
func (p *page) servers() (list []server) {
	for _, info := range p.Servers.Value {
		list = append(list, serverOf(info, p.Load.Value))
	}
	slices.SortStableFunc(list, func(a, b server) int { return trueFirst(a.Troubled(), b.Troubled()) })
	return list
}

// racksOf groups servers by rack: those with problems first, then by name.
func racksOf(servers []server) (list []rack) {
	index := map[string]int{}
	for _, s := range servers {
		if _, ok := index[s.Rack]; !ok {
			index[s.Rack], list = len(list), append(list, rack{Name: s.Rack})
		}
		r := &list[index[s.Rack]]
		r.Space.add(s.Space)
		r.Servers++
		if r.Servers <= rackTiles {
			r.Tiles = append(r.Tiles, s)
		} else {
			r.Hidden++
		}
		if s.Troubled() {
			r.Troubled++
		}
	}
	for _, r := range list {
		slices.SortFunc(r.Tiles, func(a, b server) int { return cmp.Compare(a.ID, b.ID) })
	}
	slices.SortFunc(list, func(a, b rack) int {
		return cmp.Or(trueFirst(a.Troubled > 0, b.Troubled > 0), compareNames(a.Name, b.Name))
	})
	return list
}

// compareNames orders names by their numeric suffix: rack2 comes before rack10.
func compareNames(a, b string) int {
	const digits = "0123456789"
	return cmp.Or(cmp.Compare(strings.TrimRight(a, digits), strings.TrimRight(b, digits)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// zonesOf sums up racks by the outermost part of their names.
func zonesOf(racks []rack) (list []rack) {
	for _, r := range racks {
		name, _, _ := strings.Cut(r.Name, "/")
		i := slices.IndexFunc(list, func(z rack) bool { return z.Name == name })
		if i < 0 {
			i, list = len(list), append(list, rack{Name: name})
		}
		z := &list[i]
		z.Space.add(r.Space)
		z.Servers, z.Troubled = z.Servers+r.Servers, z.Troubled+r.Troubled
	}
	slices.SortFunc(list, func(a, b rack) int { return compareNames(a.Name, b.Name) })
	return list
}

type topology struct {
	Zones, Racks paged[rack] // Zones is empty unless there are several, and they group the racks
	Servers      paged[server]
}

func topologyView(p *page) any {
	domain := layout.CleanDomain(p.Param("domain"))
	servers := filter(p.servers(), func(s server) bool {
		return (domain == "" || strings.HasPrefix(s.Domain, domain+"/")) &&
			p.matches(s.Domain, s.Address, s.Condition, s.Version, strconv.FormatUint(s.ID, 10))
	})
	racks := racksOf(servers)
	view := topology{Racks: paginate(p, "racks", pageRacks, racks), Servers: paginate(p, "page", pageRows, servers)}
	if zones := zonesOf(racks); len(zones) > 1 && len(zones) < len(racks) {
		view.Zones = paginate(p, "zones", pageRacks, zones)
	}
	return view
}

type serverDetail struct {
	server
	Rows paged[device]
}

func serverView(p *page) any {
	id := p.request.PathValue("id")
	i := slices.IndexFunc(p.Servers.Value, func(s client.ServerInfo) bool { return strconv.FormatUint(s.ID, 10) == id })
	if i < 0 {
		return p.notFound("The console knows no chunk server " + id + ".")
	}
	info := p.Servers.Value[i]
	var devices []device
	for _, d := range info.Devices {
		devices = append(devices, deviceOf(d))
	}
	p.Title = "Server " + id
	return serverDetail{serverOf(info, p.Load.Value), paginate(p, "page", pageRows, devices)}
}
