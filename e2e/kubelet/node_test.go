package kubelet

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// node is a container with containerd and kubelet. It has the machine's /usr, and otherwise its own files.
type node struct {
	name   string
	id     string // of the container and its control groups
	bundle string
	dead   bool
}

// path returns the name under which the test reaches a file on the node's disk.
func (n *node) path(name string) string { return filepath.Join(n.bundle, "rootfs", name) }

func (c *cluster) startNode(t *testing.T, name string) *node {
	number := strconv.Itoa(len(c.nodes) + 1)
	n := &node{name: name, id: filepath.Base(c.dir) + "-" + name, bundle: filepath.Join(c.dir, "node-"+name)}
	c.nodes[name] = n

	writeFile(t, n.path("etc/kubeconfig"), c.kubeconfig(t, name))
	writeFile(t, n.path("etc/passwd"), "root:x:0:0:root:/root:/bin/bash\n")
	writeFile(t, n.path("etc/hosts"), "127.0.0.1 localhost\n")
	writeFile(t, n.path("etc/resolv.conf"), "")
	writeFile(t, n.path("etc/machine-id"), strings.Repeat(number, 32))
	writeFile(t, n.path("var/log/node.log"), "")
	check(t, os.Mkdir(n.path("attachments"), 0o755)) // It outlives the node, so that inside.sh finds the node's loop devices.
	for link, target := range map[string]string{"bin": "usr/bin", "sbin": "usr/sbin", "lib": "usr/lib", "lib64": "usr/lib64", "var/run": "../run"} {
		check(t, os.Symlink(target, n.path(link)))
	}

	run(t, "ip", "netns", "add", n.id)
	run(t, "ip", "link", "add", "to-"+name, "up", "master", "nodes", "type", "veth", "peer", "uplink", "netns", n.id)
	run(t, "ip", "route", "replace", "10.244."+number+".0/24", "via", "10.0.0.1"+number)
	writeFile(t, filepath.Join(n.bundle, "config.json"), c.containerConfig(t, n, number))
	c.spawn(t, "node-"+name, "runc", "run", "--bundle", n.bundle, n.id)
	t.Cleanup(func() { n.kill(t) })
	return n
}

// containerConfig returns the configuration with which runc runs a node. The node gets the capabilities that the test has.
func (c *cluster) containerConfig(t *testing.T, n *node, number string) string {
	type object = map[string]any
	testdata, err := filepath.Abs("testdata")
	check(t, err)
	bind := func(source, destination string) object {
		return object{"source": source, "destination": destination, "options": []string{"bind", "ro"}}
	}
	fresh := func(kind, destination string, options ...string) object {
		return object{"source": kind, "type": kind, "destination": destination, "options": options}
	}
	var capabilities []string
	_, bounding, _ := strings.Cut(run(t, "setpriv", "--dump"), "Capability bounding set: ")
	bounding, _, _ = strings.Cut(bounding, "\n")
	for name := range strings.SplitSeq(bounding, ",") {
		capabilities = append(capabilities, "CAP_"+strings.ToUpper(name))
	}
	config, err := json.Marshal(object{
		"ociVersion": "1.0.2",
		"hostname":   n.name,
		"root":       object{"path": "rootfs"},
		"process": object{
			"args": []string{"/test/node.sh", number, n.name}, "cwd": "/", "env": []string{"PATH=/usr/sbin:/usr/bin"},
			"capabilities": object{"bounding": capabilities, "effective": capabilities, "permitted": capabilities},
		},
		"mounts": []object{
			fresh("proc", "/proc"), fresh("sysfs", "/sys"), fresh("cgroup", "/sys/fs/cgroup"),
			fresh("tmpfs", "/dev", "mode=755"), fresh("devpts", "/dev/pts", "newinstance"), fresh("tmpfs", "/dev/shm"),
			fresh("tmpfs", "/run", "mode=755", "noexec"), fresh("tmpfs", "/tmp"),
			bind("/usr", "/usr"), bind(testdata, "/test"), bind(program(""), "/programs"), bind(c.images, "/images.tar"),
			{"source": n.path("attachments"), "destination": "/run/strake-csi", "options": []string{"bind"}},
		},
		"linux": object{
			"cgroupsPath": n.id,
			"resources":   object{"devices": []object{{"allow": true, "access": "rwm"}}},
			"namespaces": []object{
				{"type": "pid"}, {"type": "mount"}, {"type": "ipc"}, {"type": "uts"}, {"type": "cgroup"},
				{"type": "network", "path": "/run/netns/" + n.id},
			},
		},
	})
	check(t, err)
	return string(config)
}

// kill cuts the node off and then ends its processes, so that none of them can say goodbye.
func (n *node) kill(t *testing.T) {
	if n.dead {
		return
	}
	n.dead = true
	run(t, "ip", "link", "delete", "to-"+n.name)
	run(t, "runc", "delete", "--force", n.id)
}
