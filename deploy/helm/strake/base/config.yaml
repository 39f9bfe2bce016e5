# Settings for all servers and clients of the cell: etcd://HOST:PORT[,HOST:PORT...]/CELL;
# if etcd requires certificates or a password, see `strake cell ls --help`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strake
data:
  STRAKE_CELL: etcd://etcd:2379/prod
