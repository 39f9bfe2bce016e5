# The shipped manifests, for a cell on one node. Only the servers' number and place, etcd's address and some sizes differ.
resources: [../../../../deploy/kubernetes]
images:
  - {name: strake, newTag: current}
  - {name: strake-csi, newTag: current}
replicas:
  - {name: strake-chunkd, count: 3}
patches:
  - patch: |
      {apiVersion: v1, kind: ConfigMap, metadata: {name: strake}, data: {STRAKE_CELL: "etcd://10.96.0.1:2379/prod"}}
  - target: {kind: StatefulSet}
    patch: |
      - {op: remove, path: /spec/template/spec/affinity}
      - {op: remove, path: /spec/template/spec/containers/0/resources/requests/cpu}
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: strake-chunkd}
      spec:
        template:
          spec:
            containers:
              - name: chunkd
                env: [{name: POD_NAME}, {name: STRAKE_CHUNKD_DOMAIN, value: "zone/rack/$(POD_NAME)"}]
  - patch: |
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: {name: strake-agent}
      spec:
        template:
          spec:
            containers:
              - name: agent
                env: [{name: STRAKE_AGENT_CACHE_SIZE, value: 256MiB}, {name: STRAKE_AGENT_BUFFER_SIZE, value: 256MiB}]
