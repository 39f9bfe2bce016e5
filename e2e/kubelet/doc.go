// Package kubelet runs the shipped manifests and the Helm chart in a real Kubernetes cluster (`make test-kubelet`).
//
// build.sh builds the programs from the modules that e2e/csi/kubernetes pins. inside.sh runs the test in network, mount and PID
// namespaces without a route out, and removes what it leaves. The control plane, etcd and CoreDNS are plain processes there. Each of
// the three nodes is a runc container with its own containerd and kubelet. The node "storage" has the cell's servers, and the nodes
// "a" and "b" have the users' pods.
//
// There is no kube-proxy. The cell's Services are headless, and the control plane listens on the address of the Service "kubernetes".
//
// No image can be pulled, so the test assembles each from the program that it would hold.
package kubelet
