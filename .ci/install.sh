# shellcheck shell=bash
# Installs what the parts of CI need and a bare machine lacks. .ci/run and .ci/part.sh source this file.

install_go() {
  need git:git make:make gcc:gcc cc:libc6-dev || return 1
  [ -e /etc/ssl/certs/ca-certificates.crt ] || [ -e /etc/pki/tls/certs/ca-bundle.crt ] ||
    need update-ca-certificates:ca-certificates || return 1
  # A Go from 1.21 on fetches the one that go.mod names; an older one can't.
  export GOTOOLCHAIN=${GOTOOLCHAIN:-auto}
  new_enough || fetch_go || {
    echo "no Go from 1.21 on here ($(go version 2>&1 | head -1)), and Go $go could not be fetched: put one into PATH" >&2
    return 1
  }
  go version && timeout 15m go mod download
}

# The programs that the tests of many packages use. A part that is not listed below gets all of them.
common_tools=(qemu-img:qemu-utils nbdcopy:libnbd-bin fio:fio mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs losetup:mount
  blkdiscard:util-linux unshare:util-linux flock:util-linux pgrep:procps promtool:prometheus useradd:passwd dpkg-deb:dpkg
  xz:xz-utils zstd:zstd bzip2:bzip2 age:age pkg-config:pkgconf python3:python3 ip:iproute2 iptables:iptables
  fusermount3:fuse3 rsync:rsync setfacl:acl openssl:openssl systemd-analyze:systemd)

install_tools() { # install_tools PART
  case $1 in
    lint | generate | demo | seeds | sim | simfiles | tester | crash | scale | fuzz) ;;
    shell) need shellcheck:shellcheck ;;
    manifests) go -C deploy/kubernetes/check mod download ;;
    helm) go -C deploy/kubernetes/check mod download && go -C deploy/helm/tool mod download ;;
    rdma) need_verbs ;;
    packages) need "${common_tools[@]}" && need_verbs ;;
    archive | compat | s3) need "${common_tools[@]}" && go -C e2e/archive/versitygw mod download ;;
    slurm) install_tools archive && need slurmctld:slurmctld slurmd:slurmd sbatch:slurm-client munged:munge lua5.1:lua5.1 strace:strace ps:procps ;;
    links) need "${common_tools[@]}" nft:nftables ;;
    console) need "${common_tools[@]}" chromium:chromium ;;
    e2e) need "${common_tools[@]}" docker:docker.io docker-compose:docker-compose && go -C deploy/etcd mod download ;;
    # The guest is built from downloaded packages, so it needs current lists even if nothing is missing here.
    kernel | oldkernels | attach | nvme | systemd) update_lists && need "${common_tools[@]}" qemu-system-x86_64:qemu-system-x86 cpio:cpio ;;
    kubernetes) need "${common_tools[@]}" kubectl:kubernetes-client ;;
    kubelet) install_tools kubernetes && need runc:runc containerd:containerd /usr/lib/cni/bridge:containernetworking-plugins ;;
    rdmaguest) install_tools kernel && need_verbs ;;
    *) need "${common_tools[@]}" ;;
  esac
}

need() { # need COMMAND:PACKAGE...
  local pair
  for pair in "$@"; do
    type -P "${pair%%:*}" >/dev/null && continue
    update_lists && apt-get install -y -qq --no-install-recommends "${pair#*:}" || return 1
  done
}

need_verbs() {
  need pkg-config:pkgconf || return 1
  pkg-config --static --exists libibverbs || need libibverbs.a:libibverbs-dev
}

update_lists() {
  [ -z "${lists_updated:-}" ] || return 0
  apt-get update -qq && lists_updated=1
}

new_enough() { # a Go from 1.21 on is in PATH
  local minor
  minor=$(go version 2>/dev/null | sed -n 's/^go version go1\.\([0-9]*\).*/\1/p')
  [ "${minor:-0}" -ge 21 ]
}

# The Go to begin with, as a module of the Go module proxy, for machines whose
# distribution has an older one (Debian 12: 1.19), and what its files must hash to:
# the go command's own h1, in hexadecimal. It then fetches the toolchain that go.mod names.
go=1.26.0
sum_amd64=d69d86e42391e757fc437110e072c94030cbdb2b4b12a7cbff24dac01d09afcc
sum_arm64=94016b466df9848cef4523188842ed68f6a2b6bdb6a69ea26816dd3c1b898365
fetch_go() {
  local arch name sum base dir=${XDG_CACHE_HOME:-$HOME/.cache}/strake-ci
  case $(uname -m) in
    x86_64) arch=amd64 sum=$sum_amd64 ;;
    aarch64) arch=arm64 sum=$sum_arm64 ;;
    *) echo "no Go is known for $(uname -m)" >&2; return 1 ;;
  esac
  need curl curl && need unzip unzip || return 1
  name=toolchain@v0.0.1-go$go.linux-$arch
  base=${GOPROXY:-https://proxy.golang.org}
  base=${base%%[,|]*}
  if [ ! -x "$dir/golang.org/$name/bin/go" ]; then
    echo "fetching Go $go from $base"
    rm -rf "$dir/new" && mkdir -p "$dir/new" "$dir/golang.org" || return 1
    curl -fsS --retry 3 --max-time 180 -o "$dir/go.zip" "$base/golang.org/toolchain/@v/v0.0.1-go$go.linux-$arch.zip" || return 1
    (cd "$dir/new" && unzip -q ../go.zip && h1 >../sum) || return 1
    [ "$(cat "$dir/sum")" = "$sum" ] || { echo "Go $go from $base hashes to $(cat "$dir/sum"), not to $sum" >&2; return 1; }
    # The proxy can't hold go.mod files inside a module, nor file modes.
    find "$dir/new" -name _go.mod -execdir mv {} go.mod \;
    chmod -R +x "$dir/new/golang.org/$name/bin" "$dir/new/golang.org/$name/pkg/tool" || return 1
    rm -rf "$dir/golang.org/$name" "$dir/go.zip" && mv "$dir/new/golang.org/$name" "$dir/golang.org/" || return 1
  fi
  export PATH="$dir/golang.org/$name/bin:$PATH"
  hash -r
  new_enough
}

h1() { # the hash of all files below, by name
  find . -type f | sed 's,^\./,,' | LC_ALL=C sort | tr '\n' '\0' | xargs -0 sha256sum | sha256sum | cut -d' ' -f1
}
