package chart

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// Paths for expect.
const (
	pod        = " spec template spec "
	meta       = "StatefulSet/strake-meta"
	chunkd     = "StatefulSet/strake-chunkd"
	controller = "Deployment/strake-csi-controller"
	node       = "DaemonSet/strake-csi-node"
	launcher   = "DaemonSet/strake-csi-launcher"
	agent      = "DaemonSet/strake-agent"
)

func (o objects) at(path string) any {
	name, rest, _ := strings.Cut(path, " ")
	return find(o[name], rest)
}

// expect compares what is at a path, which begins with KIND/NAME, with a value in YAML.
func (o objects) expect(t *testing.T, path, want string) {
	t.Helper()
	var value any
	check(t, yaml.Unmarshal([]byte(want), &value))
	if got := format(t, o.at(path)); got != format(t, value) {
		t.Errorf("%s is %swant %s", path, got, want)
	}
}

// expectText checks that a text occurs in the list or map at a path, as package fmt prints it.
func (o objects) expectText(t *testing.T, path, want string) {
	t.Helper()
	if got := fmt.Sprint(o.at(path)); !strings.Contains(got, want) {
		t.Errorf("%s is %s, want it to contain %s", path, got, want)
	}
}

func TestTheCellAndTheDriverInstallSeparately(t *testing.T) {
	cell := render(t, "csi: {enabled: false}")
	driver := render(t, `cell: {enabled: false, address: "a:7400,b:7400"}`)
	want := []string{"ClusterRole/strake-chunkd", "ClusterRoleBinding/strake-chunkd", "ConfigMap/strake", "PodDisruptionBudget/strake-chunkd", "PodDisruptionBudget/strake-meta",
		"Service/strake-chunkd", "Service/strake-meta", "ServiceAccount/strake-chunkd", chunkd, meta}
	if got := slices.Sorted(maps.Keys(cell)); !slices.Equal(got, want) {
		t.Errorf("the cell alone has %v, want %v", got, want)
	}
	for name := range render(t, "") {
		wanted := cell[name] == nil || name == "ConfigMap/strake"
		if wanted != (driver[name] != nil) {
			t.Errorf("whether the driver alone has %s must be %v", name, wanted)
		}
	}
	driver.expect(t, "ConfigMap/strake data STRAKE_CELL", "a:7400,b:7400")
}

func TestAnyNamespaceWorks(t *testing.T) {
	for _, namespace := range []string{"storage", "123", "no"} {
		usual := render(t, "")
		for _, kind := range []string{"ClusterRole/", "ClusterRoleBinding/"} { // Their names must differ between cells.
			object, name := usual[kind+"strake-chunkd"], "strake-chunkd-"+namespace
			delete(usual, kind+"strake-chunkd")
			usual[kind+name] = object
			for _, field := range []string{"metadata", "roleRef"} {
				if named, ok := object[field].(map[string]any); ok {
					named["name"] = name
				}
			}
		}
		want := format(t, usual)
		want = strings.ReplaceAll(want, "namespace: strake\n", "namespace: "+format(t, namespace))
		if got := format(t, render(t, "", "--namespace", namespace)); got != want {
			t.Errorf("in the namespace %s, got\n%s\nwant\n%s", namespace, got, want)
		}
	}
}

func TestImagesFollowTheValues(t *testing.T) {
	o := render(t, `
image: {repository: "registry:5000/strake", tag: "1.10", pullPolicy: Never}
imagePullSecrets: [one, {name: two}]
meta: {imageTag: "1.11"}
sidecars: {registrar: {image: {repository: mirror/registrar}}, resizer: {image: {tag: v9}, extraArgs: [-v=5]}}`)
	o.expect(t, meta+pod+"containers meta image", "registry:5000/strake:1.11")
	o.expect(t, chunkd+pod+"containers chunkd image", "registry:5000/strake:1.10")
	o.expect(t, launcher+pod+"containers launcher image", "registry:5000/strake-csi:1.10")
	o.expectText(t, node+pod+"containers registrar image", "mirror/registrar:v")
	o.expectText(t, controller+pod+"containers resizer image", "csi-resizer:v9")
	o.expectText(t, controller+pod+"containers resizer args", " -v=5]")
	o.expect(t, controller+pod+"containers attacher imagePullPolicy", "Never")
	for _, workload := range []string{meta, chunkd, controller, node, launcher, agent} {
		o.expect(t, workload+pod+"imagePullSecrets", "[{name: one}, {name: two}]")
	}
	tag := "v2@sha256:" + strings.Repeat("ab", 32)
	o = render(t, "csiImage: {repository: other, tag: "+tag+"}")
	o.expect(t, node+pod+"containers driver image", "other:"+tag)
}

func TestServersFollowTheValues(t *testing.T) {
	o := render(t, `
meta:
  storage: {className: fast, size: 4GiB}
  resources: {limits: null, requests: {cpu: 2}}
  affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}}
chunkd:
  replicas: 12
  storage: {size: "1.5TB"}
  antiAffinity: false
  failureDomain: zone/rack/$(POD_NAME)
  resources: null
  tolerations: [{key: storage, operator: Exists}]
  priorityClassName: storage`, "--set=meta.replicas=5")
	o.expect(t, meta+" spec replicas", "5")
	o.expectText(t, meta+pod+"containers meta args", " --bootstrap 5 --metrics ")
	o.expect(t, meta+" spec volumeClaimTemplates data spec",
		"{accessModes: [ReadWriteOnce], storageClassName: fast, resources: {requests: {storage: 4Gi}}}")
	o.expect(t, meta+pod+"containers meta resources", "{requests: {cpu: 2, memory: 1Gi}}")
	o.expectText(t, meta+pod+"affinity podAntiAffinity", "topologyKey:kubernetes.io/hostname] map[topologyKey:zone]")
	o.expect(t, chunkd+" spec replicas", "12")
	o.expect(t, chunkd+" spec volumeClaimTemplates device spec resources requests storage", "1.5T")
	o.expect(t, chunkd+pod+"affinity", "null")
	o.expect(t, chunkd+pod+"containers chunkd resources", "null")
	o.expect(t, chunkd+pod+"containers chunkd env STRAKE_CHUNKD_DOMAIN value", "zone/rack/$(POD_NAME)")
	o.expect(t, chunkd+pod+"tolerations", "[{key: storage, operator: Exists}]")
	o.expect(t, chunkd+pod+"priorityClassName", "storage")
}

func TestServersFollowTheTopology(t *testing.T) {
	const env = chunkd + pod + "containers chunkd env "
	o := render(t, "topology: {zoneLabel: example.com/hall, rackLabel: example.com/rack}")
	o.expect(t, env+"STRAKE_CHUNKD_ZONE_LABEL value", "example.com/hall")
	o.expect(t, env+"STRAKE_CHUNKD_RACK_LABEL value", "example.com/rack")
	for _, servers := range []string{meta, chunkd} {
		o.expectText(t, servers+pod+"topologySpreadConstraints", "topologyKey:example.com/hall whenUnsatisfiable:ScheduleAnyway")
		o.expectText(t, servers+pod+"topologySpreadConstraints", "topologyKey:example.com/rack whenUnsatisfiable:ScheduleAnyway")
	}

	o = render(t, `topology: {zoneLabel: ""}`)
	o.expect(t, env+"STRAKE_CHUNKD_ZONE_LABEL", "null")
	o.expect(t, "ClusterRole/strake-chunkd kind", "null")
	o.expect(t, chunkd+pod+"serviceAccountName", "null")
	o.expect(t, chunkd+pod+"automountServiceAccountToken", "false")

	if format(t, render(t, "topology: null")) != format(t, render(t, "")) {
		t.Error("the values of an earlier chart, which lack topology, do not give the defaults")
	}
}

func TestTheFailureDomainCanUseExtraVariables(t *testing.T) {
	o := render(t, "chunkd: {failureDomain: $(HALL)/rack/$(NODE_NAME), extraEnv: [{name: HALL, value: a}]}")
	o.expectText(t, chunkd+pod+"containers chunkd env", "map[name:HALL value:a] map[name:STRAKE_CHUNKD_DOMAIN value:$(HALL)/rack/$(NODE_NAME)]")
}

func TestTheDriverFollowsTheValues(t *testing.T) {
	o := render(t, `
tenants: {byNamespace: {vision-dev: vision}, shared: [public], backup: [velero]}
nodes: {nodeSelector: {nvidia.com/gpu.present: true}, tolerations: []}
controller: {replicas: 1}
storageClass: {name: fast, default: true, reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer, mountOptions: [noatime]}
cell: {enabled: false}`)
	for _, workload := range []string{controller, node} {
		o.expectText(t, workload+pod+"containers driver args", " --namespace-tenant=vision-dev=vision --shared-tenant=public --backup-tenant=velero]")
	}
	for _, workload := range []string{node, launcher, agent} {
		o.expect(t, workload+pod+"nodeSelector", `{nvidia.com/gpu.present: "true"}`)
		o.expect(t, workload+pod+"tolerations", "null")
	}
	o.expect(t, controller+" spec replicas", "1")
	o.expect(t, "StorageClass/fast metadata annotations", `{storageclass.kubernetes.io/is-default-class: "true"}`)
	o.expect(t, "StorageClass/fast reclaimPolicy", "Retain")
	o.expect(t, "StorageClass/fast volumeBindingMode", "WaitForFirstConsumer")
	o.expect(t, "StorageClass/fast mountOptions", "[noatime]")
	render(t, "storageClass: {create: false}").expect(t, "StorageClass/strake kind", "null")
}

func TestTheAgentsCacheAndBufferCanBeMovedOrTurnedOff(t *testing.T) {
	for name, other := range map[string]string{"cache": "buffer", "buffer": "cache"} {
		o := render(t, fmt.Sprintf("agent: {%s: {hostPath: /nvme/a, size: 2TiB}, %s: {enabled: false}}", name, other))
		o.expect(t, agent+pod+"volumes "+name+" hostPath path", "/nvme/a")
		o.expect(t, agent+pod+"containers agent env STRAKE_AGENT_"+strings.ToUpper(name)+"_SIZE value", "2TiB")
		if text := format(t, o[agent]); strings.Contains(strings.ToLower(text), other) {
			t.Errorf("the agent still has a %s:\n%s", other, text)
		}
	}
}

func TestTheAgentsCanServeEachOther(t *testing.T) {
	o := render(t, "agent: {peers: {enabled: true, port: 7500}}")
	o.expectText(t, agent+pod+"containers agent args", "--peer-listen=[$(POD_IP)]:7500")
	o.expect(t, agent+pod+"containers agent env POD_IP valueFrom fieldRef fieldPath", "status.podIP")
	o.expect(t, agent+pod+"containers agent ports peers containerPort", "7500")
}

func TestAClustersOwnRulesCanBeMet(t *testing.T) {
	const quota = "ResourceQuota/strake-critical-pods kind"
	o := render(t, `
priorityQuota: false
nodes: {maxUnavailable: 3}
meta: {podSecurityContext: {runAsNonRoot: true}}
agent: {securityContext: {privileged: true}, cache: {enabled: false}}
sidecars: {registrar: {securityContext: {seLinuxOptions: {type: super_t}}}}`)
	o.expect(t, quota, "null")
	o.expect(t, node+" spec updateStrategy rollingUpdate maxUnavailable", "3")
	o.expect(t, agent+" spec updateStrategy rollingUpdate maxUnavailable", "3")
	o.expect(t, launcher+" spec updateStrategy", "{type: OnDelete}")
	o.expect(t, meta+pod+"securityContext", "{runAsNonRoot: true}")
	o.expect(t, agent+pod+"containers agent securityContext", "{privileged: true}")
	o.expectText(t, agent+pod+"containers agent startupProbe", "class ls")
	o.expect(t, node+pod+"containers registrar securityContext", "{seLinuxOptions: {type: super_t}}")
	render(t, "csi: {enabled: false}\nmeta: {priorityClassName: system-cluster-critical}").expect(t, quota, "ResourceQuota")
}

// --reuse-values gives the chart the defaults of the former one, which lack the newer values.
func TestMissingValuesGiveTheBase(t *testing.T) {
	compare(t, render(t, "priorityQuota: null\nnodes: {maxUnavailable: null}\nagent: {securityContext: null}"), kustomize(t, repository+"/deploy/kubernetes"))
}

// Without a cluster, lookup finds nothing. So this test adds a template that passes a DaemonSet's status in.
func TestOneDeadNodeDoesNotUseUpAPercentage(t *testing.T) {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(chart)))
	for _, test := range []struct {
		nodes, dead int
		want        string
	}{{3, 0, "10%"}, {3, 1, "2"}, {10, 1, "2"}, {11, 1, "10%"}} {
		check(t, os.WriteFile(dir+"/templates/test.yaml", fmt.Appendf(nil, `{{- $update := dict }}
{{- $live := dict "status" (dict "desiredNumberScheduled" %d "numberUnavailable" %d) }}
{{- include "strake.rollingUpdate" (dict "update" $update "values" .Values.nodes "live" $live) }}
{{ toYaml $update }}`, test.nodes, test.dead), 0o600))
		text, err := helm(t, "template", dir, "--show-only=templates/test.yaml")
		if err != nil || !strings.Contains(text, "maxUnavailable: "+test.want+"\n") {
			t.Errorf("%+v: got %s (%v)", test, text, err)
		}
	}
}

func TestNumbersAndBooleansBecomeStrings(t *testing.T) {
	o := render(t, `
config: {STRAKE_TRUSTED_FABRIC: true}
storageClass: {parameters: {k: 8, overcommit: true, iops: 2000000}}
chunkd:
  podAnnotations: {prometheus.io/port: 9410}
  podLabels: {tier: 1, app.kubernetes.io/name: other}
  extraArgs: [--queue-depth, 128]
  extraEnv: [{name: STRAKE_CHUNKD_MEMORY, value: 8589934592}]`)
	o.expect(t, "ConfigMap/strake data STRAKE_TRUSTED_FABRIC", `"true"`)
	o.expect(t, "StorageClass/strake parameters", `{k: "8", overcommit: "true", iops: "2000000"}`)
	o.expect(t, chunkd+" spec template metadata annotations prometheus.io/port", `"9410"`)
	o.expect(t, chunkd+" spec template metadata labels", `{tier: "1", app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}`)
	o.expectText(t, chunkd+pod+"containers chunkd args", " --queue-depth 128]")
	o.expect(t, chunkd+pod+"containers chunkd env STRAKE_CHUNKD_MEMORY value", `"8589934592"`)
}

func TestAnExtraVariableReplacesOneOfTheSameName(t *testing.T) {
	o := render(t, "meta: {extraEnv: [{name: STRAKE_META_ADVERTISE, value: short}]}")
	o.expect(t, meta+pod+"containers meta env STRAKE_META_ADVERTISE value", "short")
	if text := format(t, o[meta]); strings.Count(text, "STRAKE_META_ADVERTISE") != 1 {
		t.Errorf("the variable is not there exactly once:\n%s", text)
	}
}

func TestSharedSettingsReachEveryWorkload(t *testing.T) {
	before := render(t, "")
	o := render(t, `
config: {STRAKE_RDMA: "off"}
extraVolumes: [{name: etcd, secret: {secretName: etcd}}]
extraVolumeMounts: [{name: etcd, mountPath: /etc/etcd}]`)
	for workload, container := range map[string]string{meta: "meta", chunkd: "chunkd", controller: "driver", node: "driver", launcher: "launcher", agent: "agent"} {
		o.expect(t, workload+pod+"volumes etcd secret secretName", "etcd")
		o.expect(t, workload+pod+"containers "+container+" volumeMounts etcd mountPath", "/etc/etcd")
		checksum := workload + " spec template metadata annotations checksum/config"
		if o.at(checksum) == before.at(checksum) {
			t.Errorf("a change of the ConfigMap does not make the pods of %s outdated", workload)
		}
	}
}

func TestMistakesAreRefusedWithTheirPlace(t *testing.T) {
	for values, want := range map[string]string{
		"chunkd: {replica: 3}":     "'/chunkd': additional properties 'replica' not allowed",
		"chunkserver: {}":          "'chunkserver' not allowed",
		"chunkd: {replicas: 0}":    "'/chunkd/replicas': minimum",
		"chunkd: {replicas: null}": "replicas",
		"meta: {replicas: 2}":      "'/meta/replicas': value must be one of 1, 3, 5",
		`cell: {enabled: "false"}`: "'/cell/enabled': got string, want boolean",
		"image: {tag: v1@sha256:" + strings.Repeat("ab", 32) + "}": "Set csiImage.tag too",
		"nodes: {maxUnavailable: 0%}":                              "'/nodes/maxUnavailable'",
		"nodes: {maxUnavailable: 0}":                               "'/nodes/maxUnavailable'",
		"chunkd: {replicas: 1}":                                    "at least 2",
		"chunkd: {failureDomain: 'a/b/${POD_NAME}'}":               "round brackets",
		"chunkd: {failureDomain: '$(ZONE)/b/c'}":                   "uses $(ZONE), which is not defined",
		"image: {tag: 1.10}":                                       "'/image/tag': got number, want string",
		"image: {repository: 'a/strake:v1'}":                       "Put the tag or digest into image.tag",
		"chunkd: {storage: {size: 100}}":                           "chunkd.storage.size is 100. Write a positive number and a unit",
		"meta: {storage: {size: 20gb}}":                            "meta.storage.size is 20gb.",
		"agent: {cache: {size: 0GiB}}":                             "agent.cache.size is 0GiB.",
		"agent: {resources: {limit: {}}}":                          "'limit' not allowed",
		"meta: {resources: {limits: {memory: 4GB}}}":               "'/meta/resources/limits/memory'",
		"csi: {kubeletDir: kubelet}":                               "'/csi/kubeletDir'",
		"tenants: {shared: public}":                                "'/tenants/shared': got string",
		"cell: {address: 'a:7400'}":                                "the servers need etcd://HOST:PORT/CELL",
		"cell: {address: 'etcd://etcd:2379'}":                      "the servers need etcd://HOST:PORT/CELL",
		"config: {STRAKE_CELL: a}":                                 "Set cell.address instead",
		"storageClass: {default: true}":                            "Set chunkd.storage.className to a StorageClass other than strake",
		"meta: {storage: {className: strake}}":                     "Set meta.storage.className to a StorageClass other than strake",

		"agent: {peers: {enabled: true}, cache: {enabled: false}}": "agent.peers needs agent.cache",
		"cell: {enabled: false}\ncsi: {enabled: false}":            "nothing to install",
	} {
		if _, err := template(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}
