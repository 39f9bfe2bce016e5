// Package csi tests the CSI driver with real devices and mounts (`make test-csi`), and with
// the Kubernetes API server and sidecars (`make test-kubernetes`). The programs of those
// projects are pinned in the modules sanity and kubernetes below this directory.
//
// A test node is a mount namespace with its own /run/strake. Its launcher and its node
// plugin each have a PID namespace, so that killing one ends all its children, as the end
// of a container does. The tests call the driver as kubelet would; there is no kubelet.
package csi
