// Package e2e holds the tests of whole cells: servers as separate processes, killed,
// paused and restarted under load. docs/guarantees.md#guarantees says what they check.
//
// These folders test the product as users run it:
//
//	archive      imports, archives and staging, with a real S3 server
//	compat       the working tree against each release
//	console      the web console, in Chromium
//	container    a cell of containers, with faults of networks and disks
//	csi          the CSI driver, with real mounts
//	dashboards   the Grafana dashboards, against Prometheus
//	demo         a one-minute demonstration on one machine
//	filesystems  file systems, with faults and through FUSE
//	guest        the kernel's drivers, in QEMU
//	helm         the Helm chart, on a real API server
//	install      installation from packages, from git and as a Go dependency
//	kubelet      the manifests and the chart, in a real Kubernetes cluster
//	python       the scripts that run the Python tests
//	quickstart   the commands of the README and the quick start
//	slurm        the Slurm integration, with real daemons
//
// These simulate, model or measure it:
//
//	badlinks     servers whose links carry heartbeats but cannot carry work
//	faults       what one slow drive or server costs
//	inprocess    a whole cell in the test's process, and the tests that use it
//	model        a model checker for writes, seals and recovery
//	mountmodel   the mount against a model of the kernel
//	network      QoS where a link is the bottleneck
//	qos          the latency of inference in a busy cluster
//	scale        the metadata service of a large cell
//	scaleout     throughput as the number of servers grows
//	sim          a deterministic simulation of a whole cell
//	spacemodel   a model checker for space management
//
// These support the tests:
//
//	disks        disks in memory for server processes, with power cuts and errors
//	examplecell  the servers that the library's examples use
//	filestress   random file operations, and the check of their history
//	hardware     models of drives and links
//	history      writers that compete for a volume, and a linearizability checker
//	loader       the workload of the tests in containers
//	property     random operations on a volume, compared with an array of bytes
//	release      the source of each release
//	rig          a cell on modeled hardware
//	testcell     the strake command, and cells of its processes
//	testdata     a script for this package's tests
package e2e
