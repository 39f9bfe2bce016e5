package doctor

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

const (
	pciDir       = "/sys/bus/pci/devices"
	nvidiaVendor = "0x10de"
	displayClass = "0x03"
	cufileConfig = "/etc/cufile.json"
)

// compatOff matches the setting in cufile.json, which has comments and so is not JSON.
var compatOff = regexp.MustCompile(`(?m)^[^/\n]*"allow_compat_mode"\s*:\s*false`)

// GPUs returns the PCI addresses of the NVIDIA GPUs.
func (m Machine) GPUs() []string {
	return slices.DeleteFunc(m.list(pciDir), func(address string) bool {
		return m.read(pciDir, address, "vendor") != nvidiaVendor || !strings.HasPrefix(m.read(pciDir, address, "class"), displayClass)
	})
}

// checkGPUDirect checks what GPUDirect Storage needs for volumes, and that cuFile may copy, which is its only way to
// read a mount. strake works without cuFile, so nothing here is a Problem.
func (e *Exam) checkGPUDirect(_ context.Context, f *findings) {
	gpus := e.GPUs()
	switch {
	case !e.has(Node):
		return
	case len(gpus) == 0:
		f.add(OK, "there is no NVIDIA GPU, so GPUDirect Storage does not apply")
		return
	case e.module("nvidia") != moduleLoaded:
		f.add(Warning, "the NVIDIA driver is not loaded").fix("install it, and check with nvidia-smi")
	}
	if e.module("nvidia_fs") != moduleLoaded {
		f.add(Warning, "nvidia_fs is not loaded, so cuFile copies through host memory").fix("if you use cuFile on volumes, install GPUDirect Storage, then: modprobe nvidia_fs")
	}
	if !slices.ContainsFunc(e.rdmaPorts(), func(p rdmaPort) bool { return p.active }) {
		f.add(Warning, "no RDMA port is active, and only NVMe/RDMA gives a direct path to the GPU").fix("if you use cuFile on volumes, see \"GPUDirect Storage\" in docs/guides/nvme.md")
	}
	translated := func(gpu string) bool { return strings.HasPrefix(e.read(pciDir, gpu, "iommu_group/type"), "DMA") }
	if e.Arch == "amd64" && slices.ContainsFunc(gpus, translated) { // NVIDIA's Arm systems need the IOMMU
		f.add(Warning, "the IOMMU translates the GPUs' DMA, which slows or breaks the direct path").
			fix("if you use cuFile on volumes, boot with amd_iommu=off or intel_iommu=off; some platforms also support iommu=pt")
	}
	if compatOff.MatchString(e.read(cufileConfig)) {
		f.add(Warning, "cuFile may not copy through host memory, so it cannot read the files of a strake mount").
			fix("if you use cuFile on a mount, set allow_compat_mode to true in %s", cufileConfig)
	}
	if len(f.list) == 0 {
		f.add(OK, "the NVIDIA driver, nvidia_fs, an RDMA port and the IOMMU are ready")
	}
	f.add(Unchecked, "PCIe ACS, and whether nvme_rdma was built for GPUDirect Storage").fix("as root, run /usr/local/cuda/gds/tools/gdscheck -p; it must list NVMeOF as supported")
}
