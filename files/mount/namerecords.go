package mount

import (
	"slices"
	"strconv"

	"strake/files"
)

// The kernel drops a cached name only if it is told the name, while the name server reports changes by inode. So
// the crash-recovery ledger (records.go) has the names of files that the kernel may have cached, for the
// process after a crash. A directory's own name needs no record, because it lasts only for
// maxDirectoryLifetime. All methods here need inodes.mu.

// recordNames brings the record of a file's cached names up to date.
func (c *inodes) recordNames(number files.Inode) {
	if c.records == nil {
		return
	}
	var list []nameRecord
	for _, n := range c.namesInKernel(number) {
		list = append(list, nameRecord{Dir: n.dir, Name: []byte(n.name)})
	}
	c.records.put(ledgerKey(nameKeys, uint64(number)), list)
}

// dropRecordedNames removes the recorded names of an inode that the kernel has forgotten.
func (c *inodes) dropRecordedNames(number files.Inode) {
	if c.records == nil || c.cacheNames == 0 {
		return
	}
	if key := ledgerKey(nameKeys, uint64(number)); c.records.Get(key) != nil {
		c.records.put(key, nil)
	}
}

// namesInKernel returns the names of a file that the kernel may have cached, from this process or an earlier one.
func (c *inodes) namesInKernel(number files.Inode) (names []entryName) {
	if in := c.byNumber[number]; in != nil && !isDirectory(in.attr) {
		names = slices.Clone(in.cached)
	}
	if !c.afterCrash || c.records == nil {
		return names
	}
	var recorded []nameRecord
	_, _ = c.records.GetJSON(ledgerKey(nameKeys, uint64(number)), &recorded) // On failure, the names just expire.
	for _, r := range recorded {
		if n := (entryName{r.Dir, string(r.Name)}); !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	return names
}

// inheritedFiles returns the files whose names the kernel may have cached before a crash.
func (c *inodes) inheritedFiles() (numbers []uint64) {
	if !c.afterCrash || c.records == nil {
		return nil
	}
	for _, key := range c.records.Keys(nameKeys) {
		if number, err := strconv.ParseUint(key[len(nameKeys):], 10, 64); err == nil {
			numbers = append(numbers, number)
		}
	}
	return numbers
}
