#!/bin/bash
# Builds what the test with real kubelets needs.
#
#   build.sh DIR
#
# It leaves the programs in DIR/bin, and in DIR/debian.tar the files that the image strake-csi has besides strake. Those are unpacked
# from Debian 12's packages, so apt needs current package lists.
set -euo pipefail

checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
mkdir -p "${1:?usage: build.sh DIR}/bin"
out=$(cd "$1" && pwd)
export CGO_ENABLED=0

log() { echo "kubelet test: $*" >&2; }

for program in runc containerd ctr kubectl ip /usr/lib/cni/bridge; do
  command -v "$program" >/dev/null && continue
  log "$program is missing; install runc, containerd, kubernetes-client, iproute2 and containernetworking-plugins"
  exit 1
done

# add_tool MODULE TOOL NAME copies a program that a module pins. The nodes cannot see Go's cache.
add_tool() {
  local built
  log "building $3"
  built=$(go -C "$checkout/$1" tool -n "$2")
  cmp -s "$built" "$out/bin/$3" || install "$built" "$out/bin/$3"
}

pack_debian() {
  local work=$out/work packages dir deb
  read -ra packages < <(sed -n 's/.*--no-install-recommends \([^&]*\) &&.*/\1/p' "$checkout/deploy/kubernetes/csi/Dockerfile")
  [[ -f $out/debian.tar && $(<"$out/debian.stamp") == "${packages[*]}" ]] && return
  log "unpacking Debian's essential packages and ${packages[*]}"
  rm -rf "$work"
  mkdir -p "$work/debs/partial" "$work"/root/usr/{bin,sbin,lib,lib64}
  : >"$work/status" # An empty status file makes apt fetch what is already installed too.
  apt-get -qq -o APT::Sandbox::User=root -o Debug::NoLocking=1 -o Dir::State::status="$work/status" -o Dir::Cache="$work" \
    -o Dir::Cache::archives="$work/debs" --no-install-recommends --download-only -y install '?essential' "${packages[@]}" >/dev/null
  for dir in bin sbin lib lib64; do ln -s "usr/$dir" "$work/root/$dir"; done
  for deb in "$work"/debs/*.deb; do
    dpkg --fsys-tarfile "$deb" | tar -C "$work/root" -x --keep-directory-symlink --exclude=./usr/share
  done
  echo 'root:x:0:0:root:/root:/bin/bash' >"$work/root/etc/passwd"
  echo "${packages[*]}" >"$out/debian.stamp"
  tar -C "$work/root" -cf "$work/debian.tar" .
  mv "$work/debian.tar" "$out/"
  rm -rf "$work"
}

log "the first build takes about 20 CPU minutes"
for tool in kube-apiserver kube-controller-manager kube-scheduler kubelet dns snapshot-controller \
  csi-provisioner csi-attacher csi-resizer csi-snapshotter csi-node-driver-registrar; do
  add_tool e2e/csi/kubernetes $tool $tool
done
add_tool deploy/etcd server etcd
add_tool deploy/helm/tool helm helm
crds=$(go -C "$checkout/e2e/csi/kubernetes" list -m -f '{{.Dir}}' github.com/kubernetes-csi/external-snapshotter/client/v8)/config/crd
install -D -m 644 -t "$out/snapshot-crds" "$crds"/*.yaml
pack_debian

log "building strake, and a copy with another version to upgrade to"
go -C "$checkout" build -trimpath -ldflags "-s -w" -o "$out/bin/strake" ./cmd/strake
go -C "$checkout" build -trimpath -ldflags "-s -w -X strake/internal/version.Release=99.0.0" -o "$out/bin/strake-next" ./cmd/strake
