package csi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"

	"strake/client"
	"strake/files/fusemount"
	filesmount "strake/files/mount"
	"strake/internal/errs"
	"strake/internal/layout"
)

// The parameters that each kind of object accepts.
const (
	attributesClassKeys = "class bandwidth iops"
	storageClassKeys    = attributesClassKeys + " tenant tier k m overcommit reserve-space cache name-prefix " + nodeKeys
	staticVolumeKeys    = attributesClassKeys + " prefetch " + nodeKeys
	inlineVolumeKeys    = "dataset class job prefetch agent " + readAheadKey

	// nodeKeys are the parameters that a volume's attributes pass on from its StorageClass to its nodes.
	nodeKeys      = onFullKey + " " + cacheNamesKey + " " + readAheadKey
	onFullKey     = "on-full"
	cacheNamesKey = "cache-names"
	readAheadKey  = "read-ahead"
	// maxNamePrefix leaves room for pvc-UID.
	maxNamePrefix = 23
)

// What Kubernetes adds to the parameters. It overwrites values that a user has set.
const (
	claimNamespaceKey = "csi.storage.k8s.io/pvc/namespace"
	podNamespaceKey   = "csi.storage.k8s.io/pod.namespace"
	ephemeralKey      = "csi.storage.k8s.io/ephemeral"
)

// service is a volume's quality of service.
type service struct {
	Class string      `json:"class,omitempty"` // "" is the volume's default
	Rate  client.Rate `json:"rate,omitzero"`   // reserved while the volume is published
}

// parameters holds what a class or a volume's attributes specify.
type parameters struct {
	service
	tenant, dataset, job string
	namePrefix           string               // lets a policy's pattern cover the class
	volume               client.VolumeOptions // without its size and class
	onFull               string               // as for `strake attach`
	cacheNames           time.Duration        // as for `strake mount`
	readAhead            int64                // as for `strake mount`
	prefetch             bool
	cache                bool   // create a shared file system as a cache
	agent                bool   // the volume is the agent's socket
	socket               string // the socket of the agent that a mount reads through; no attribute sets it
}

// read overrides p with values. It refuses keys that are not in known.
func (p *parameters) read(values map[string]string, known string) error {
	for _, written := range slices.Sorted(maps.Keys(values)) {
		key := strings.ToLower(strings.TrimSpace(written))
		if strings.HasPrefix(key, "csi.storage.k8s.io/") || strings.HasPrefix(key, "storage.kubernetes.io/") {
			continue
		}
		if !slices.Contains(strings.Fields(known), key) {
			return invalid("unknown parameter %q", written).WithHint("use %s", strings.ReplaceAll(known, " ", ", "))
		}
		if err := p.set(key, strings.TrimSpace(values[written])); err != nil {
			return invalid("parameter %s: %q is not valid: %v", key, values[written], err)
		}
	}
	return nil
}

func (p *parameters) set(key, value string) (err error) {
	lower := strings.ToLower(value)
	switch key {
	case "class":
		p.Class, err = lower, layout.CheckName(key, lower)
	case "tenant":
		p.tenant, err = lower, layout.CheckName(key, lower)
	case "name-prefix":
		p.namePrefix, err = lower, layout.CheckName(key, lower)
		if err == nil && (len(lower) > maxNamePrefix || layout.ReservedFor(lower) != "") {
			err = fmt.Errorf("it has more than %d characters, or is reserved", maxNamePrefix)
		}
	case "tier":
		p.volume.Tier = lower
		_, err = layout.ParseTier(lower)
	case "dataset":
		p.dataset = value
	case "job":
		p.job = value
	case "bandwidth":
		p.Rate.Bytes, err = layout.ParseRate(value)
	case "iops":
		p.Rate.Ops, err = layout.ParseOpsRate(value)
	case "k":
		p.volume.K, err = strconv.Atoi(value)
	case "m":
		p.volume.M, err = strconv.Atoi(value)
	case "overcommit":
		p.volume.Overcommit, err = strconv.ParseBool(lower)
	case "reserve-space":
		p.volume.ReserveSpace, err = strconv.ParseBool(lower)
	case onFullKey:
		p.onFull = lower
		if lower != "wait" && lower != "fail" {
			err = errors.New("expected wait or fail")
		}
	case cacheNamesKey:
		p.cacheNames, err = layout.ParseDuration(value)
		if err == nil && (p.cacheNames < 0 || p.cacheNames > filesmount.MaxCacheNames) {
			err = errors.New("expected a time of up to 1h")
		}
	case readAheadKey:
		p.readAhead, err = layout.ParseSize(value)
		if err == nil && (fusemount.Options{ReadAhead: p.readAhead}).Check() != nil {
			err = errors.New("expected a multiple of 4KiB, up to 1MiB")
		}
	case "agent":
		p.agent, err = strconv.ParseBool(lower)
	case "cache":
		p.cache, err = strconv.ParseBool(lower)
	case "prefetch":
		p.prefetch, err = strconv.ParseBool(lower)
	}
	return err
}

// forNodes returns the attributes that have the values of nodeKeys. It leaves defaults out, because an older node plugin refuses newer keys.
func (p *parameters) forNodes() map[string]string {
	attributes := map[string]string{}
	if p.onFull != "" {
		attributes[onFullKey] = p.onFull
	}
	if p.cacheNames > 0 {
		attributes[cacheNamesKey] = p.cacheNames.String()
	}
	if p.readAhead > 0 {
		attributes[readAheadKey] = strconv.FormatInt(p.readAhead, 10)
	}
	return attributes
}

// The forms in which a pod gets a volume. All but formBlock are values of fsType.
const (
	formBlock   = "block"
	formExt4    = "ext4"
	formXFS     = "xfs"
	formDataset = "dataset"
	formShared  = "strakefs"
)

// access is how a volume is used.
type access struct {
	form      string
	flags     []string // mount options
	readOnly  bool
	exclusive bool // only one pod may use it
}

// mounted reports whether `strake mount` serves the volume.
func (a access) mounted() bool { return a.form == formDataset || a.form == formShared }

// accessOf checks a capability.
func accessOf(c *spec.VolumeCapability) (access, error) {
	a := access{form: formBlock, flags: c.GetMount().GetMountFlags()}
	if c.GetBlock() == nil {
		a.form = cmp.Or(strings.ToLower(c.GetMount().GetFsType()), formExt4)
		if c.GetMount() == nil {
			return a, invalid("the request has no volume capability")
		}
		if !slices.Contains([]string{formExt4, formXFS, formDataset, formShared}, a.form) {
			return a, invalid("file system %q is not supported", a.form).WithHint("use ext4, xfs, strakefs or dataset")
		}
	}
	switch mode := c.GetAccessMode().GetMode(); mode {
	case spec.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY, spec.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:
		a.readOnly = true
	case spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER:
		a.exclusive = true
	case spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, spec.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER:
	case spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER, spec.VolumeCapability_AccessMode_MULTI_NODE_SINGLE_WRITER:
		if a.form == formBlock {
			return a, invalid("access mode %v is not supported: a block device has one writer", mode).WithHint("use volumeMode Filesystem, or ReadWriteOnce")
		}
		if a.form != formDataset { // a StorageClass's fsType is for its other claims
			a.form = formShared
		}
	default:
		return a, invalid("access mode %v is not supported", mode)
	}
	if a.form == formDataset && !a.readOnly {
		return a, invalid("a dataset is read-only").WithHint("use ReadOnlyMany")
	}
	return a, nil
}

// combinedAccess checks the capabilities that a volume must offer. The result is read-only
// if all are, and is shared if any is. Otherwise it has the form of the last.
func combinedAccess(capabilities []*spec.VolumeCapability) (all access, err error) {
	if len(capabilities) == 0 {
		return all, invalid("the request has no volume capabilities")
	}
	all.readOnly = true
	for _, c := range capabilities {
		a, err := accessOf(c)
		if err != nil {
			return all, err
		}
		all.readOnly = all.readOnly && a.readOnly
		if all.form != formShared {
			all.form = a.form
		}
	}
	return all, nil
}

const (
	defaultSize = 1 << 30
	minXFSSize  = 300 << 20 // mkfs.xfs refuses less
)

// sizeWithin returns the smallest size of whole blocks that is in the range and no less than least.
func sizeWithin(r *spec.CapacityRange, least int64) (int64, error) {
	size, limit := max(r.GetRequiredBytes(), least), cmp.Or(r.GetLimitBytes(), layout.MaxVolumeBytes)
	if r.GetRequiredBytes() < 0 || limit < 0 {
		return 0, invalid("the capacity is negative")
	}
	limit = min(limit, layout.MaxVolumeBytes) / layout.BlockSize * layout.BlockSize
	if size == 0 {
		size = max(min(defaultSize, limit), layout.BlockSize)
	}
	if size > limit {
		return 0, errs.New(errs.OutOfRange, "", "the volume needs %d bytes, and the limit is %d in whole blocks of 4 KiB", size, limit)
	}
	return layout.Blocks(size).Bytes(), nil
}
