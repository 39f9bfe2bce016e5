#!/bin/bash
# Runs a command in a Debian root that has PyTorch and the Python tools. SUITE names the
# Debian release: trixie (Debian 13, the default), or another one such as unstable.
#
#   root.sh              build the root, unless it is up to date
#   root.sh COMMAND...   also run COMMAND in it, in the current directory
#
# The root is cached in ${XDG_CACHE_HOME:-~/.cache}/strake-ci/python, or python-SUITE
# beside it; delete that directory to get newer packages. They come from the Debian
# mirror that apt uses on this machine (or from DEBIAN_MIRROR), and are unpacked without
# being installed, which takes a fraction of the time.
#
# COMMAND runs in a private mount namespace, where it sees the checkout, /tmp, and the
# Go toolchain and its caches at their usual paths.
set -euo pipefail

checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
suite=${SUITE:-trixie}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/strake-ci/python
[[ $suite == trixie ]] || cache+=-$suite
root=$cache/root
work=$cache/work
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
packages=(python3-torch python3-torchvision python3-safetensors python3-fsspec python3-numpy
  python3-pytest mypy flake8 python3-pip python3-venv git dash bash coreutils libc-bin
  python3-filelock python3-h5py python3-lmdb rsync tar)
# Debian 13 does not have these. The tests of the first two are skipped there, and the others are for `make test-programs`.
[[ $suite == trixie ]] ||
  packages+=(python3-huggingface-hub python3-pyarrow python3-transformers python3-accelerate llama.cpp-tools python3-gguf)

log() { echo "python root: $*" >&2; }
fail() { log "$*"; exit 1; }

# mirror prints the address of the main Debian archive in this machine's apt sources.
mirror() {
  # shellcheck disable=SC2016 # apt expands these
  apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE) $(COMPONENT)' |
    awk '$2 ~ /^(bookworm|trixie|forky|stable|oldstable|testing|sid)$/ && $3 == "main" && !n++ { print $1 }'
}

# apt_get runs apt-get with this machine's settings, but with sources and state of its own.
apt_get() {
  apt-get -qq -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=1 -o Acquire::Retries=3 \
    -o Acquire::Languages=none -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false \
    -o Dir::Etc::sourcelist="$work/sources.list" -o Dir::Etc::sourceparts="$work/none" \
    -o Dir::Etc::preferencesparts="$work/none" -o Dir::State::lists="$work/lists" \
    -o Dir::State::status="$work/status" -o Dir::Cache="$work" -o Dir::Cache::archives="$work/debs" "$@"
}

download() {
  local from=${DEBIAN_MIRROR:-$(mirror)}
  [[ $from ]] || fail "apt has no Debian source on this machine; set DEBIAN_MIRROR"
  [[ -f $keyring ]] || fail "$keyring is missing; install debian-archive-keyring"
  mkdir -p "$work"/{lists/partial,debs/partial,none}
  echo "deb [signed-by=$keyring] $from $suite main" >"$work/sources.list"
  : >"$work/status"
  apt_get update --error-on=any
  apt_get --no-install-recommends --download-only -y install "${packages[@]}" >/dev/null
}

unpack() {
  local dir
  mkdir -p "$root"/{dev,proc,sys,run,tmp,root,usr/{bin,sbin,lib,lib64}}
  for dir in bin sbin lib lib64; do ln -s "usr/$dir" "$root/$dir"; done
  # Compilers and headers come in as dependencies of torch, and no test uses them.
  rm -f "$work"/debs/{*-dev,gcc-[0-9]*-linux-gnu,g++*,cpp*,gfortran*,binutils*}_*.deb
  # shellcheck disable=SC2016 # the inner shell expands these
  find "$work/debs" -name '*.deb' -printf '%s %p\0' | sort -zrn | cut -zd' ' -f2- |
    xargs -0 -P "$(nproc)" -n 1 bash -o pipefail -c 'dpkg --fsys-tarfile "$1" |
      tar -C "$0" -x --keep-directory-symlink --no-same-owner \
        --exclude=./usr/share/{doc,man,info,locale} --exclude=./usr/include --exclude="*.a"' "$root"
}

# configure does what the packages' installation scripts would have done for us.
configure() {
  (cd "$root" && printf '/%s\n' usr/lib/*-linux-gnu/{openblas-pthread,blas,lapack}) >"$root/etc/ld.so.conf.d/blas.conf"
  PATH=$PATH:/sbin ldconfig -r "$root"
  mkdir -p "$root/etc/ssl/certs" # pip needs the bundle even without a network
  cat "$root"/usr/share/ca-certificates/mozilla/* >"$root/etc/ssl/certs/ca-certificates.crt"
  printf '127.0.0.1 localhost\n' >"$root/etc/hosts"
  echo 'root:x:0:0:root:/root:/bin/bash' >"$root/etc/passwd"
}

build() {
  local stamp
  stamp=$(declare -f download unpack configure | sed "s/\$suite/$suite/" | cat - <(echo "${packages[*]}") | sha256sum)
  [[ -f $cache/stamp && $(<"$cache/stamp") == "$stamp" ]] && return
  rm -rf "$cache/stamp" "$root" "$work"
  log "downloading packages"
  download
  log "unpacking them into $root"
  unpack
  configure
  rm -rf "$work"
  echo "$stamp" >"$cache/stamp"
}

# enter runs in the new mount namespace.
enter() {
  local dir shared=(/dev /proc /sys /tmp "$checkout") path=/usr/bin:/usr/sbin
  if command -v go >/dev/null; then
    GOROOT=$(go env GOROOT) GOMODCACHE=$(go env GOMODCACHE) GOCACHE=$(go env GOCACHE)
    export GOROOT GOMODCACHE GOCACHE
    mkdir -p "$GOMODCACHE" "$GOCACHE"
    shared+=("$GOMODCACHE" "$GOCACHE" "$GOROOT")
    path+=:$GOROOT/bin
  fi
  for dir in "${shared[@]}" ${TMPDIR:+"$TMPDIR"}; do
    mkdir -p "$root$dir"
    mount --rbind "$dir" "$root$dir"
  done
  mount -t tmpfs tmpfs "$root/dev/shm"
  exec "$(PATH=$PATH:/usr/sbin command -v chroot)" "$root" /usr/bin/env -C "$PWD" -u XDG_CACHE_HOME -u XDG_RUNTIME_DIR \
    PATH="$path" HOME=/root LC_ALL=C.UTF-8 GLOO_SOCKET_IFNAME=lo "$@"
}

if [[ ${1:-} == --enter ]]; then
  shift
  enter "$@"
fi
[[ $suite =~ ^[a-z]+$ ]] || fail "SUITE=$suite is not the name of a Debian release, such as unstable"
mkdir -p "$cache"
(flock 9; build) 9>"$cache/lock"
[[ $# -gt 0 ]] || exit 0
namespaces=(--mount)
[[ $(id -u) == 0 ]] || namespaces+=(--map-root-user)
exec unshare "${namespaces[@]}" "${BASH_SOURCE[0]}" --enter "$@"
