package calibrate

import (
	"io/fs"
	"path"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"
)

func TestAPartitionBelongsToItsDisk(t *testing.T) {
	root := fstest.MapFS{
		"proc/sys/kernel/random/boot_id": {Data: []byte("boot\n")},
		"sys/dev/block/259:0":            {Data: []byte("../../nvme0n1"), Mode: fs.ModeSymlink},
		"sys/dev/block/259:1":            {Data: []byte("../../nvme0n1/p1"), Mode: fs.ModeSymlink},
		"sys/nvme0n1/p1/partition":       {Data: []byte("1\n")},
		"sys/nvme0n1/dev":                {Data: []byte("259:0\n")},
		"sys/nvme0n1/queue/write_cache":  {Data: []byte("write back\n")},
		"sys/nvme0n1/stat":               {Data: []byte("   1 9    2 9 3 9 4 9 9 9 9\n")},
	}
	for minor := range uint32(2) {
		if d := FindDisk(root, unix.Mkdev(259, minor)); d.ID != "boot/259:0" || !d.WriteCache || d.Totals() != (Work{1024, 2048, 1, 3}) {
			t.Errorf("259:%d is %s, write cache %v, totals %v", minor, d.ID, d.WriteCache, d.Totals())
		}
	}
	if d := FindDisk(root, unix.Mkdev(0, 7)); d.ID != "boot/0:7" || d.WriteCache || d.Totals() != (Work{}) {
		t.Errorf("a file system without a block device is %s, totals %v", d.ID, d.Totals())
	}
}

func TestAMappedDeviceBelongsToTheOneDiskBelowIt(t *testing.T) {
	root := fstest.MapFS{"proc/sys/kernel/random/boot_id": {Data: []byte("boot\n")}}
	add := func(dir, number string, below ...string) {
		root["sys/dev/block/"+number] = &fstest.MapFile{Data: []byte("../../" + dir), Mode: fs.ModeSymlink}
		root["sys/"+dir+"/dev"] = &fstest.MapFile{Data: []byte(number + "\n")}
		for _, lower := range below {
			root["sys/"+dir+"/slaves/"+path.Base(lower)] = &fstest.MapFile{Data: []byte("../../" + lower), Mode: fs.ModeSymlink}
		}
	}
	add("nvme0n1", "259:0")
	add("nvme0n1/p1", "259:1")
	add("nvme0n1/p2", "259:2")
	add("nvme1n1", "259:3")
	root["sys/nvme0n1/p1/partition"] = &fstest.MapFile{Data: []byte("1\n")}
	root["sys/nvme0n1/p2/partition"] = &fstest.MapFile{Data: []byte("2\n")}
	root["sys/nvme0n1/queue/nr_requests"] = &fstest.MapFile{Data: []byte("1023\n")}
	add("dm-0", "253:0", "nvme0n1/p1")
	add("dm-1", "253:1", "dm-0", "nvme0n1/p2")
	add("dm-2", "253:2", "nvme0n1", "nvme1n1")
	add("dm-3", "253:3", "dm-2")
	for minor, want := range []struct {
		what, id string
		requests int
	}{
		{"an encrypted partition", "boot/259:0", 1023},
		{"a logical volume on two parts of one disk", "boot/259:0", 1023},
		{"a stripe over two disks", "boot/253:2", 0},
		{"an encrypted stripe", "boot/253:2", 0},
	} {
		if d := FindDisk(root, unix.Mkdev(253, uint32(minor))); d.ID != want.id || d.Requests != want.requests {
			t.Errorf("%s is on %s with %d requests, want %s with %d", want.what, d.ID, d.Requests, want.id, want.requests)
		}
	}
}

func TestObservedWorkCorrectsACalibration(t *testing.T) {
	e, now, totals := NewEstimate(Work{2000, 1000, 500, 500}), time.Unix(0, 0), Work{1}
	for _, step := range []struct {
		what        string
		seconds     int
		rates       Work
		saturated   bool
		least, most int64
	}{
		{"a light load", 60, Work{WriteBytes: 100}, false, 1000, 1000},
		{"fast reads, which say nothing of writes", 60, Work{ReadBytes: 4000}, true, 1000, 1000},
		{"a full mixed load", 60, Work{2000, 500}, true, 1000, 1000},
		{"fast writes", 15, Work{WriteBytes: 1500}, true, 1500, 1500},
		{"a full write cache", 60, Work{WriteBytes: 300}, true, 300, 310},
		{"a disk that hardly works", 60, Work{WriteBytes: 1}, true, 125, 125},
		{"a long rest", 1200, Work{}, false, 950, 1000},
	} {
		for range step.seconds {
			e.Observe(now, totals, step.saturated)
			now = now.Add(time.Second)
			for i, rate := range step.rates {
				totals[i] += rate
			}
		}
		if r := e.Rate(); r.Bytes < step.least || r.Bytes > step.most || r.Ops != 500 || e.Corrected() != (step.most != 1000) {
			t.Errorf("after %s: %+v, want %d to %d bytes", step.what, r, step.least, step.most)
		}
	}
}
