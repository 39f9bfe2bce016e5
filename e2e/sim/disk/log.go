package disk

import (
	"strake/chunkd/format"
	"strake/internal/vfs"
)

// LogRecord is a record of an append log, with its position.
type LogRecord struct {
	format.LogHead
	Path   string
	Offset int64
}

// CorruptibleRecords lists the records of the log file that was written last; whether other
// files are still needed depends on background work. It leaves out the last batch, whose
// corruption a store takes for a torn write.
func (d *Disk) CorruptibleRecords(super *format.Superblock) (list []LogRecord, err error) {
	names, err := d.Data.List(LogDir)
	if err != nil {
		return nil, err
	}
	var last format.LogHead
	for _, name := range names {
		in, err := d.logged(LogDir+"/"+name, super)
		if err != nil {
			return nil, err
		}
		if n := len(in); n > 0 && in[n-1].LSN > last.LSN {
			list, last = in, in[n-1].LogHead
		}
	}
	for len(list) > 0 && list[len(list)-1].LSN >= last.First {
		list = list[:len(list)-1]
	}
	return list, nil
}

// logged lists what the store's current incarnation wrote to a log file since it last
// wrapped.
func (d *Disk) logged(path string, super *format.Superblock) (list []LogRecord, err error) {
	file, err := d.Data.OpenRead(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	b := vfs.AlignedBytes(int(size))
	if n, err := file.ReadAt(b, 0); n < len(b) {
		return nil, err
	}
	for at := int64(0); at < size; at += format.LogStep {
		head, ok := format.DecodeLogHead(b[at:], &super.LogKey)
		if ok && head.Incarnation == super.Incarnation && (len(list) == 0 || head.LSN > list[len(list)-1].LSN) {
			list = append(list, LogRecord{head, path, at})
		}
	}
	return list, nil
}
