package replica

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
	"strake/internal/vfs"
)

const (
	snapSuffix = ".snap"
	snapTemp   = ".tmp"
	snapKeep   = 2 // snapshots to keep; the older one may still be in transit to a follower
	snapBuffer = 256 << 10
	snapWrite  = 1 << 20 // bytes of one write to a snapshot file
)

// snapshots keeps raft snapshots as one file each, see snapfile.go. A name is
// the index and term in hexadecimal, so names sort by age.
type snapshots struct {
	fs  vfs.FS
	log *slog.Logger

	readers atomic.Int32 // files that are open for reading or about to be opened
}

var _ raft.SnapshotStore = (*snapshots)(nil)

// openSnapshots removes unfinished files and checks the newest snapshot.
func openSnapshots(fs vfs.FS, log *slog.Logger) (*snapshots, error) {
	s := &snapshots{fs: fs, log: log}
	names, err := fs.List(snapDir)
	if err != nil {
		return nil, errs.Wrap(err, "list snapshots")
	}
	for _, n := range names {
		if strings.HasSuffix(n, snapTemp) {
			if err := fs.Remove(snapDir + "/" + n); err != nil {
				return nil, errs.Wrap(err, "remove unfinished snapshot")
			}
		}
	}
	list, err := s.List()
	if err != nil {
		return nil, unreadable(err, errs.KindOf(err), "list snapshots")
	}
	if len(list) == 0 {
		return s, nil
	}
	_, body, err := s.Open(list[0].ID)
	if err != nil {
		return nil, unreadable(err, errs.KindOf(err), "check the newest snapshot")
	}
	return s, body.Close()
}

// newestIndex returns the last index that the newest snapshot covers, or 0 if there is no snapshot.
func (s *snapshots) newestIndex() (uint64, error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	return list[0].Index, nil
}

// newestMembers is like newestIndex, but also returns the members recorded in the snapshot.
func (s *snapshots) newestMembers() (index uint64, members []string, err error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return 0, nil, err
	}
	return list[0].Index, addressesOf(list[0].Configuration), nil
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration,
	membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if version != snapMetaVersion {
		return nil, errs.New(errs.Version, "create a snapshot", "unknown raft snapshot version %d", version)
	}
	id := fmt.Sprintf("%016x-%016x", index, term)
	meta := raft.SnapshotMeta{
		Version: version, ID: id, Index: index, Term: term,
		Configuration: members, ConfigurationIndex: membersIndex,
	}
	header, err := encodeSnapHeader(meta)
	if err != nil {
		return nil, err
	}
	temp := snapDir + "/" + id + snapTemp
	if err := s.fs.Remove(temp); err != nil && !missing(err) {
		return nil, errs.Wrap(err, "create snapshot %s", id)
	}
	f, err := s.fs.Create(temp)
	if err != nil {
		return nil, errs.Wrap(err, "create snapshot %s", id)
	}
	k := &sink{store: s, id: id, file: f, buffer: newDirectWriter(f)}
	if _, err := k.buffer.Write(header); err != nil {
		k.Cancel()
		return nil, errs.Wrap(err, "create snapshot %s", id)
	}
	return k, nil
}

// List implements raft.SnapshotStore: newest first.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	names, err := s.fs.List(snapDir)
	if err != nil {
		return nil, errs.Wrap(err, "list snapshots")
	}
	slices.Reverse(names)
	var list []*raft.SnapshotMeta
	for _, n := range names {
		id, ok := strings.CutSuffix(n, snapSuffix)
		if !ok {
			continue
		}
		meta, f, err := s.openFile(id)
		if err != nil {
			return nil, err
		}
		f.file.Close()
		list = append(list, meta)
	}
	return list, nil
}

// Open implements raft.SnapshotStore. It verifies the whole file before it returns.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, f, err := s.openFile(id)
	if err != nil {
		return nil, nil, err
	}
	if err := f.check(); err != nil {
		f.file.Close()
		return nil, nil, errs.Wrap(err, "read snapshot %s", id)
	}
	body := io.NewSectionReader(f.file, f.body, meta.Size)
	return meta, &snapBody{Reader: bufio.NewReaderSize(body, snapBuffer), file: f.file}, nil
}

func (s *snapshots) openFile(id string) (*raft.SnapshotMeta, *snapFile, error) {
	file, err := s.openRead(snapDir + "/" + id + snapSuffix)
	if err != nil {
		return nil, nil, errs.Wrap(err, "read snapshot %s", id)
	}
	f, metaBytes, err := decodeSnapHeader(file)
	var meta raft.SnapshotMeta
	if err == nil {
		err = readSnapMeta(metaBytes, &meta)
	}
	if err != nil {
		file.Close()
		return nil, nil, errs.Wrap(err, "read snapshot %s", id)
	}
	meta.Size = f.bodyLength
	return &meta, f, nil
}

// finish publishes a written snapshot and removes old ones.
func (s *snapshots) finish(id string) error {
	if err := s.fs.Rename(snapDir+"/"+id+snapTemp, snapDir+"/"+id+snapSuffix); err != nil {
		return err
	}
	if err := s.fs.SyncDir(snapDir); err != nil {
		return err
	}
	names, err := s.fs.List(snapDir)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, snapSuffix) })
	for _, old := range names[:max(0, len(names)-snapKeep)] {
		if err := s.remove(snapDir + "/" + old); err != nil {
			s.log.Warn("cannot remove an old snapshot", "err", err)
		}
	}
	return nil
}
