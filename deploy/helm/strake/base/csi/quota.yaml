# Outside kube-system, GKE admits pods of these priority classes only if a quota covers them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: strake-critical-pods
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}
