package eventlog

import (
	"cmp"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/protobuf/proto"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// keptEvents is the minimum number of recent events that a Log keeps.
const keptEvents = 4096

// Log holds recent events. The zero value is ready, and safe for concurrent use.
type Log struct {
	mu     sync.Mutex
	last   uint64      // guarded by mu
	events []*pb.Event // guarded by mu; oldest first
}

// eventsOfEntry limits the events of one log entry. An event's id is made of the entry's index and the
// event's position, so it is the same on every server.
const eventsOfEntry = 1 << 12

// Add appends an event that does not come from a Raft command.
func (l *Log) Add(name, text string) { l.addAt(0, time.Now(), eventOf(name, text)) }

// AddOfVolume is Add for an event that concerns a volume, and that its tenant sees.
func (l *Log) AddOfVolume(n layout.VolumeName, name, text string) {
	e := eventOf(name, text)
	e.Tenant, e.Volume = n.Tenant, n.Tenant+"/"+n.Volume
	l.addAt(0, time.Now(), e)
}

func eventOf(name, text string) *pb.Event {
	return &pb.Event{Name: name, Text: text, Sentence: sentence(strings.ReplaceAll(name, "-", " ") + ": " + text)}
}

// addAt appends an event with an id of at least from.
func (l *Log) addAt(from uint64, at time.Time, e *pb.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = max(l.last+1, from)
	e.Id, e.AtUnixMs = l.last, uint64(at.UnixMilli())
	l.events = append(l.events, e)
	if len(l.events) > 2*keptEvents {
		l.events = append([]*pb.Event(nil), l.events[len(l.events)-keptEvents:]...)
	}
}

// Attribute records which user caused the first n events of a log entry.
func (l *Log) Attribute(index uint64, n int, user string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := index * eventsOfEntry
	for i := len(l.events) - 1; i >= 0 && l.events[i].Id >= first; i-- {
		if l.events[i].Id < first+uint64(n) {
			l.events[i] = proto.CloneOf(l.events[i]) // copied because a reader may hold the old one
			l.events[i].User = user
		}
	}
}

// After returns up to most events after id. With id 0 it returns the newest.
func (l *Log) After(id uint64, most int) []*pb.Event { return l.OfTenant("", id, most) }

// OfTenant is After for the events of one tenant's volumes. An empty tenant means all events.
func (l *Log) OfTenant(tenant string, id uint64, most int) []*pb.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.events
	if tenant != "" {
		list = slices.DeleteFunc(slices.Clone(list), func(e *pb.Event) bool { return e.Tenant != tenant })
	}
	for len(list) > 0 && list[0].Id <= id {
		list = list[1:]
	}
	if id == 0 { // the newest
		list = list[max(0, len(list)-most):]
	}
	return append([]*pb.Event(nil), list[:min(most, len(list))]...)
}

// Record appends the events of the last command that view has applied.
func (l *Log) Record(view *state.View, at time.Time, events []state.Event) {
	for i, e := range events {
		switch e.(type) {
		case state.SegmentAllocated, state.SegmentOpened, state.SegmentDropped, state.SegmentSealed, state.SegmentFinalized,
			state.SegmentRetired, state.SegmentDeleted, state.RootRecorded, state.SessionOpened, state.SessionEnded, state.ReservationRenewed:
			continue // too frequent to be useful
		}
		out := &pb.Event{Name: splitWords(strings.TrimPrefix(fmt.Sprintf("%T", e), "state."), '-')}
		out.Text = describe(e, func(id layout.VolumeID) string {
			v, ok := view.Volume(id)
			if !ok {
				return ""
			}
			out.Tenant = v.Tenant // the volumes of one event belong to one tenant
			out.Volume = v.Tenant + "/" + path.Base(wire.UserName(view, &v))
			if v.IsData() {
				return "data of " + wire.UserName(view, &v)
			}
			return v.FullName()
		})
		if v, ok := volumeOfTag(view, e); ok {
			out.Volume = v.Tenant + "/" + v.Name
		}
		out.Sentence = sentence(cmp.Or(sentences{view}.of(e), out.Name+": "+out.Text))
		l.addAt(view.Applied()*eventsOfEntry+uint64(i), at, out)
	}
}

// volumeOfTag returns the volume that an event concerns, if the event names only a tag.
func volumeOfTag(view *state.View, e state.Event) (state.Volume, bool) {
	var tag state.Frozen
	switch e := e.(type) {
	case state.TagHeld:
		tag, _ = view.SnapshotByID(e.Snapshot)
	case state.TagReady:
		tag, _ = view.SnapshotByID(e.Snapshot)
	}
	return view.Volume(tag.Volume)
}

// describe formats the fields of an event. It omits zero values, and adds the names of volumes
// that still exist.
func describe(e state.Event, volume func(layout.VolumeID) string) string {
	var parts []string
	var add func(string, reflect.Value)
	add = func(name string, v reflect.Value) {
		switch value := v.Interface().(type) {
		case bool:
			if value {
				parts = append(parts, name)
			}
			return
		case layout.Class: // its String method knows only the built-in names, and the event carries the name
			parts = append(parts, fmt.Sprintf("%s %d", name, value))
			return
		case layout.CellID: // formatted as in the status
			parts = append(parts, fmt.Sprintf("%s %016x", name, uint64(value)))
			return
		case layout.VolumeID:
			if n := volume(value); n != "" {
				parts = append(parts, fmt.Sprintf("%s %d (%s)", name, value, n))
				return
			}
		}
		_, stringer := v.Interface().(fmt.Stringer)
		switch {
		case v.IsZero() && !stringer:
		case v.Kind() == reflect.Struct && !stringer:
			for i := range v.NumField() {
				add(strings.TrimSpace(name+" "+splitWords(v.Type().Field(i).Name, ' ')), v.Field(i))
			}
		default:
			parts = append(parts, fmt.Sprintf("%s %v", name, v.Interface()))
		}
	}
	add("", reflect.ValueOf(e))
	return strings.Join(parts, ", ")
}

// splitWords turns ServerWentDown into server-went-down, with the given separator.
func splitWords(name string, separator rune) string {
	var b strings.Builder
	for i, r := range name {
		if unicode.IsUpper(r) && i > 0 {
			b.WriteRune(separator)
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
