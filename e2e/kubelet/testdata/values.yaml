# A cell of three metadata servers and three chunk servers on one node.
cell:
  address: etcd://10.96.0.1:2379/prod
image:
  tag: current
meta:
  replicas: 3
  antiAffinity: false
  nodeSelector: {strake.test/role: storage}
  storage: {className: local, size: 4Gi}
  resources: null
chunkd:
  replicas: 3
  antiAffinity: false
  failureDomain: zone/rack/$(POD_NAME)
  nodeSelector: {strake.test/role: storage}
  storage: {className: local, size: 4Gi}
  resources: null
controller: {resources: null}
nodePlugin: {resources: null}
launcher: {resources: null}
agent:
  cache: {size: 256MiB}
  buffer: {size: 256MiB}
  resources: null
sidecars:
  provisioner: {resources: null}
  attacher: {resources: null}
  resizer: {resources: null}
  snapshotter: {resources: null}
  registrar: {resources: null}
