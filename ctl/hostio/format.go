package hostio

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

// formats are the containers that people mistake for raw images, by their magic bytes.
var formats = []struct {
	offset      int
	magic, name string
	qemu        string // a disk image: its format's name in qemu-img
	decompress  string // a compressed file: the command that writes its content to stdout
}{
	{magic: "QFI\xfb", name: "a qcow2 image", qemu: "qcow2"},
	{magic: "KDMV", name: "a VMDK image", qemu: "vmdk"},
	{magic: "COWD", name: "a VMDK image", qemu: "vmdk"},
	{magic: "# Disk DescriptorFile", name: "a VMDK descriptor", qemu: "vmdk"},
	{magic: "vhdxfile", name: "a VHDX image", qemu: "vhdx"},
	{magic: "conectix", name: "a VHD image", qemu: "vpc"},
	{offset: 64, magic: "\x7f\x10\xda\xbe", name: "a VDI image", qemu: "vdi"},
	{magic: "\x1f\x8b\x08", name: "compressed with gzip", decompress: "gzip -dc"},
	{magic: "\xfd7zXZ\x00", name: "compressed with xz", decompress: "xz -dc"},
	{magic: "\x28\xb5\x2f\xfd", name: "compressed with zstd", decompress: "zstd -dc"},
	{offset: 4, magic: "1AY&SY", name: "compressed with bzip2", decompress: "bzip2 -dc"},
	{magic: "\x04\x22\x4d\x18", name: "compressed with lz4", decompress: "lz4 -dc"},
	{magic: "PK\x03\x04", name: "a zip archive", decompress: "unzip -p"},
}

// ConversionNote says how to convert a source that begins with head before it is imported
// into a volume. It returns "" unless the source is a disk image container or compressed.
func ConversionNote(head []byte, path, volume string) string {
	subject, file := path, Quote(path)
	if _, isDescriptor := descriptorOf(path); isDescriptor || path == "-" {
		subject, file = "the input", "FILE"
	}
	for _, f := range formats {
		if len(head) < f.offset || !bytes.HasPrefix(head[f.offset:], []byte(f.magic)) {
			continue
		}
		how := fmt.Sprintf("decompress it: %s %s | strake volume import %s -", f.decompress, file, volume)
		if f.qemu != "" {
			how = fmt.Sprintf("convert it: qemu-img convert -f %s -O raw %s disk.raw && strake volume import %s disk.raw", f.qemu, file, volume)
		}
		return fmt.Sprintf("%s is %s and is copied as it is; to import its content instead, %s", subject, f.name, how)
	}
	return ""
}

var shellSafe = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Quote quotes a path, where needed, for a command that the user pastes into a shell.
func Quote(path string) string {
	if shellSafe.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
