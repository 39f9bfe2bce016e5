# The defaults give the same objects as deploy/kubernetes. docs/guides/helm.md is the chart's manual.
# Helm merges your maps with these, so write null to remove a default, as in `resources: null`.

cell:
  # Whether to run the metadata servers and chunk servers. Turn it off for a cell that runs elsewhere.
  enabled: true
  # etcd://HOST:PORT[,HOST:PORT...]/CELL. For a cell elsewhere, a list of its metadata servers also works.
  address: etcd://etcd:2379/prod

csi:
  # Whether to run the CSI driver and the agent.
  enabled: true
  # kubelet's --root-dir, which differs in k0s and MicroK8s.
  kubeletDir: /var/lib/kubelet

image:
  repository: strake
  # Put a tag that looks like a number in quotes. A digest can follow it: v1@sha256:...
  tag: latest
  # Always, IfNotPresent or Never, for all containers. If it is empty, Kubernetes chooses by the tag.
  pullPolicy: ""
# The image of the node plugin and the launcher. It defaults to image.repository with the suffix -csi, and image.tag.
csiImage:
  repository: ""
  tag: ""
# Secrets for pulling the images, as NAME or as {name: NAME}.
imagePullSecrets: []

# Environment variables for all of strake's containers, such as STRAKE_TRUSTED_FABRIC: true.
config: {}
# Volumes for all of strake's containers, such as a Secret with the certificates for etcd.
extraVolumes: []
extraVolumeMounts: []

# Whether to create the ResourceQuota without which GKE admits no pod of a system priority class.
priorityQuota: true

# The labels that name a node's zone and rack. Both kinds of server are spread over them, and the chunk servers take their
# failure domains from them. If both are empty, the chunk servers get no access to the Kubernetes API.
topology:
  zoneLabel: topology.kubernetes.io/zone
  rackLabel: ""

meta:
  # 1, 3 or 5.
  replicas: 3
  # It replaces image.tag, so that these servers can be upgraded first.
  imageTag: ""
  # Each server's claim. An empty className means the cluster's default StorageClass.
  storage: {className: "", size: 20Gi}
  # Whether each server needs a node of its own. Turn it off only for a trial.
  antiAffinity: true
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 4Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Unless they are empty, these replace the whole security context of the pod and of its container.
  podSecurityContext: {}
  securityContext: {}
  podLabels: {}
  podAnnotations: {}
  extraArgs: []
  # A list of {name, value} or {name, valueFrom}.
  extraEnv: []

chunkd:
  replicas: 8
  imageTag: ""
  # Each server's device. Use local volumes with ext4 or XFS.
  storage: {className: "", size: 1Ti}
  antiAffinity: true
  # ZONE/RACK/HOST. The node's labels replace the words zone and rack; see topology. It may use the variables of extraEnv.
  # For a trial on one node, zone/rack/$(POD_NAME) makes each server count as a host.
  failureDomain: zone/rack/$(NODE_NAME)
  resources:
    requests: {cpu: "1", memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podSecurityContext: {}
  securityContext: {}
  podLabels: {}
  podAnnotations: {}
  extraArgs: []
  extraEnv: []

controller:
  replicas: 2
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: system-cluster-critical
  podSecurityContext: {}
  securityContext: {}
  podLabels: {}
  podAnnotations: {}
  extraArgs: []
  extraEnv: []

# The nodes whose pods can use strake. Each runs the node plugin, the launcher and the agent.
nodes:
  nodeSelector: {}
  tolerations:
    - operator: Exists
  affinity: {}
  priorityClassName: system-node-critical
  # How many node plugins or agents may be down during an update, as a percentage or a number. Dead nodes count.
  maxUnavailable: 10%

nodePlugin:
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  podSecurityContext: {}
  securityContext: {}
  podLabels: {}
  podAnnotations: {}
  extraArgs: []
  extraEnv: []

launcher:
  # Limits would apply to the I/O of all the node's volumes together.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  podSecurityContext: {}
  securityContext: {}
  podLabels: {}
  podAnnotations: {}
  extraArgs: []
  extraEnv: []

agent:
  # Directories on each node. Put them on a local NVMe drive other than kubelet's.
  cache: {enabled: true, hostPath: /var/cache/strake, size: 100GiB}
  buffer: {enabled: true, hostPath: /var/lib/strake-buffer, size: 20GiB}
  # Whether the agents prefetch tags from each other. It needs the cache, and the agents' pods must reach each other's port.
  peers: {enabled: false, port: 7430}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  podSecurityContext: {}
  securityContext: {}
  podLabels: {}
  podAnnotations: {}
  extraArgs: []
  extraEnv: []

sidecars:
  provisioner:
    image: {repository: registry.k8s.io/sig-storage/csi-provisioner, tag: v6.4.1}
    resources:
      requests: {cpu: 10m, memory: 64Mi}
    securityContext: {}
    extraArgs: []
  attacher:
    image: {repository: registry.k8s.io/sig-storage/csi-attacher, tag: v4.13.1}
    resources:
      requests: {cpu: 10m, memory: 64Mi}
    securityContext: {}
    extraArgs: []
  resizer:
    image: {repository: registry.k8s.io/sig-storage/csi-resizer, tag: v2.3.1}
    resources:
      requests: {cpu: 10m, memory: 64Mi}
    securityContext: {}
    extraArgs: []
  snapshotter:
    image: {repository: registry.k8s.io/sig-storage/csi-snapshotter, tag: v8.7.1}
    resources:
      requests: {cpu: 10m, memory: 64Mi}
    securityContext: {}
    extraArgs: []
  registrar:
    image: {repository: registry.k8s.io/sig-storage/csi-node-driver-registrar, tag: v2.15.0}
    resources:
      requests: {cpu: 10m, memory: 32Mi}
    securityContext: {}
    extraArgs: []

# A namespace uses the tenant of the same name, unless these say otherwise.
tenants:
  # NAMESPACE: TENANT
  byNamespace: {}
  # Tenants whose datasets every namespace may mount.
  shared: []
  # Tenants whose claims may be made from any tenant's snapshot.
  backup: []

storageClass:
  create: true
  name: strake
  # Whether claims that name no StorageClass get this one.
  default: false
  # Delete or Retain.
  reclaimPolicy: Delete
  # Immediate or WaitForFirstConsumer.
  volumeBindingMode: Immediate
  # For example {k: 8, m: 3, csi.storage.k8s.io/fstype: xfs}. deploy/kubernetes/csi/README.md lists them.
  parameters: {}
  mountOptions: []

# The chart refuses an upgrade that would stop servers or break volumes, and prints a code.
# To go ahead, give that code here. It is valid for that one upgrade.
confirm: ""
