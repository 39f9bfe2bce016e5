package console

import (
	"strconv"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/console/watch"
	"strake/internal/errs"
)

type volumeRow struct {
	client.VolumeInfo
	Traffic watch.Traffic
}

func (p *page) volumes() []volumeRow {
	list := make([]volumeRow, len(p.Volumes.Value))
	for i, v := range p.Volumes.Value {
		list[i] = volumeRow{v, p.Load.Value.Volumes[v.ID]}
	}
	return list
}

type volumeLists struct {
	paged[volumeRow]
	FileSystems paged[client.FileSystemInfo]
}

func volumesView(p *page) any {
	volumes := filter(p.volumes(), func(v volumeRow) bool {
		return !v.FileSystem && p.matches(v.Name, v.Health, activity.StateText(v.Health), v.State, v.Class, v.Tier, v.Holder)
	})
	fileSystems := filter(p.FileSystems.Value, func(f client.FileSystemInfo) bool {
		return p.matches(f.Name, f.Health, activity.StateText(f.Health), f.State, f.Class, f.Tier)
	})
	return volumeLists{paginate(p, "page", pageRows, volumes), paginate(p, "fs", pageRows, fileSystems)}
}

type volumeDetail struct {
	volumeRow
	Files       *client.FileSystemInfo // nil for a plain volume
	Findings    []finding
	Tags        []client.SnapshotInfo // one page of tags and snapshots
	First, Next string                // URLs of the first and the next page of Tags, or empty
	Err         error                 // the lookup's error; if it is set, only volumeRow is filled in
}

func volumeView(p *page) any {
	p.Title = p.request.PathValue("name")
	after, _ := strconv.ParseUint(p.Param("after"), 10, 64) // anything else is the first page
	v, err := p.source.Volume(p.request.Context(), p.Title, after, pageRows)
	if kind := errs.KindOf(err); kind == errs.NotFound || kind == errs.InvalidArgument {
		return p.notFound(err.Error())
	}
	if err != nil {
		known := filter(p.volumes(), func(v volumeRow) bool { return v.Name == p.Title })
		return volumeDetail{volumeRow: append(known, volumeRow{})[0], Err: err}
	}
	view := volumeDetail{volumeRow: volumeRow{v.Volume, p.Load.Value.Volumes[v.Volume.ID]}, Tags: v.Snapshots}
	for _, fs := range p.FileSystems.Value {
		if fs.ID == v.Volume.ID {
			view.Files = &fs
		}
	}
	for _, f := range v.Findings {
		view.Findings = append(view.Findings, finding{findingTone(f), f.Text, f.Hint})
	}
	if after != 0 {
		view.First = p.with("after", "0")
	}
	if v.Next != 0 {
		view.Next = p.with("after", strconv.FormatUint(v.Next, 10))
	}
	return view
}

func findingTone(f client.Finding) string {
	switch {
	case f.Bad:
		return "bad"
	case f.Warning:
		return "warn"
	}
	return "good"
}

type datasets struct {
	paged[watch.Dataset]
	Unchecked int
}

func datasetsView(p *page) any {
	list, unchecked := p.source.Datasets(p.request.Context())
	list = filter(list, func(d watch.Dataset) bool { return p.matches(d.Volume, d.Newest.Name) })
	return datasets{paginate(p, "page", pageRows, list), unchecked}
}
