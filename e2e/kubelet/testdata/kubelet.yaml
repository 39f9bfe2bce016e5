apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: [10.96.0.1]
clusterDomain: cluster.local
resolvConf: ""
# Only the test's network reaches kubelet.
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
# The node shares the machine's kernel and disk.
protectKernelDefaults: true
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: 16384
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
volumePluginDir: /var/lib/kubelet/volume-plugins
# kubelet notices a volume that has grown only when it next looks at the pod.
syncFrequency: 15s
