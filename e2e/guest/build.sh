#!/bin/bash
# Builds the guest from Debian 12 packages, which it unpacks without installing them.
#
#   build.sh DIR
#
# It leaves in DIR:
#   kernel        the uncompressed kernel
#   base.cpio     a shell, kernel modules, nvme-cli and file system tools
#   fio.cpio      fio and the libraries that only fio needs
#   files.cpio    Python, LMDB's tools and fusermount3, for the tests of mounts
#   systemd.cpio  systemd, udev and cryptsetup, with Debian's units and rules
#
# It needs current package lists (apt-get update), cpio, xz and zstd, and returns at
# once if DIR is up to date. GUEST_KERNEL names another kernel package, and
# GUEST_KERNEL_SUITE the Debian release that has it, such as bullseye.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "${1:?usage: build.sh DIR}"
out=$(cd "$1" && pwd)
work=$out/work
tree=$work/packages
kernel_package=${GUEST_KERNEL:-linux-image-6.12-amd64}
kernel_suite=${GUEST_KERNEL_SUITE:-}

packages=(busybox-static bash coreutils diffutils kmod util-linux mount e2fsprogs xfsprogs
  nvme-cli iproute2 fio systemd udev findutils python3 lmdb-utils fuse3 procps cryptsetup-bin dmsetup grep libc-bin)
# BusyBox provides every other common command.
programs=(bash kmod cat cp dd echo sha256sum sync cmp find blkdiscard blockdev fstrim mount umount
  e2fsck mke2fs resize2fs mkfs.xfs xfs_repair nvme ip rdma setpriv unshare grep stat install seq)
modules=(virtio_pci virtio_net virtio_console virtio_rng virtio_blk configfs
  nvme dm_crypt xts ecb aesni_intel
  ublk_drv nbd loop fuse nvme_tcp nvme_rdma nvmet nvmet_tcp nvmet_rdma rdma_rxe
  ext4 xfs crc32_generic crc32c_generic crc32c_intel hmac sha256_generic sha512_generic dh_generic)

log() { echo "guest: $*" >&2; }
fail() { log "$*"; exit 1; }
apt_get() { apt-get -qq -o APT::Sandbox::User=root -o Debug::NoLocking=1 "$@"; }

# unpack_packages unpacks the packages and all their dependencies into $tree.
unpack_packages() {
  local dir deb
  mkdir -p "$work/debs/partial" "$tree"/usr/{bin,sbin,lib,lib64}
  : >"$work/status" # an empty status file makes apt fetch what is already installed too
  apt_get -o Dir::State::status="$work/status" -o Dir::Cache="$work" -o Dir::Cache::archives="$work/debs" \
    --no-install-recommends --download-only -y install "${packages[@]}" >/dev/null ||
    fail "cannot download the packages; run apt-get update"
  for dir in bin sbin lib lib64; do ln -s "usr/$dir" "$tree/$dir"; done
  for deb in "$work"/debs/*.deb; do
    dpkg --fsys-tarfile "$deb" | tar -C "$tree" -x --keep-directory-symlink --no-same-owner --exclude=./usr/share
  done
}

# use_kernel_suite fetches the package lists of another Debian release from this machine's mirror, and sets
# $sources to the options that make apt use them.
use_kernel_suite() {
  local mirror
  # shellcheck disable=SC2016 # apt expands these
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE)' | awk '$2 == "bookworm" && !n++ { print $1 }')
  mkdir -p "$work/lists/partial" "$work/none"
  echo "deb $mirror $kernel_suite main" >"$work/sources.list"
  sources=(-o Dir::Etc::sourcelist="$work/sources.list" -o Dir::Etc::sourceparts="$work/none" -o Dir::State::lists="$work/lists"
    -o Dir::State::status="$work/status" -o Dir::Cache="$work" -o Acquire::Languages=none)
  apt_get "${sources[@]}" update --error-on=any || fail "cannot fetch the package lists of $kernel_suite"
}

# unpack_kernel unpacks the kernel into $work/kernel and sets $version.
unpack_kernel() {
  local image sources=()
  [[ -z $kernel_suite ]] || use_kernel_suite
  image=$(apt-cache "${sources[@]}" depends "$kernel_package" | sed -n 's/^ *Depends: \(linux-image-[0-9].*\)/\1/p')
  mkdir "$work/kernel"
  (cd "$work/kernel" && apt_get "${sources[@]}" download "${image:-$kernel_package}" && dpkg -x ./*.deb .) ||
    fail "cannot download $kernel_package; run apt-get update, or set GUEST_KERNEL"
  [[ -d $work/kernel/lib/modules ]] || ln -s usr/lib "$work/kernel/lib"
  version=$(basename "$work"/kernel/lib/modules/*)
}

# load runs a program of the unpacked packages with their own libraries.
load() {
  local libs=$tree/usr/lib/x86_64-linux-gnu
  "$libs/ld-linux-x86-64.so.2" --library-path "$libs:$tree/usr/lib:$libs/ceph:$libs/systemd" "$@"
}

kmod() { load --argv0 "$1" "$tree/usr/bin/kmod" "${@:2}"; }

# add_program ROOT NAME copies a program to ROOT, with the libraries that the base lacks.
add_program() {
  local root=$1 program=$tree/usr/bin/$2
  [[ -f $program ]] || program=$tree/usr/sbin/$2
  install -D "$program" "$root/usr/bin/$2"
  add_libraries "$root" "$program"
}

add_libraries() {
  local root=$1 library
  for library in $(load --list "$2" | sed -n 's/.* => \(\/[^ ]*\) (0x.*/\1/p'); do
    [[ $library == "$tree"/* ]] || fail "$2 needs $library, which is not in the packages"
    [[ -e $work/base/usr/lib/${library##*/} ]] || install -D "$library" "$root/usr/lib/${library##*/}"
  done
}

build_base() {
  local root=$work/base name
  mkdir -p "$root"/{dev,proc,sys,run,tmp,mnt,root,etc/nvme,usr/{bin,lib,lib64,libexec}}
  for name in bin lib lib64; do ln -s "usr/$name" "$root/$name"; done
  ln -s usr/bin "$root/sbin"
  for name in "${programs[@]}"; do add_program "$root" "$name"; done
  install "$tree/usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2" "$root/usr/lib64/"
  install "$tree/usr/bin/busybox" "$root/usr/libexec/"
  ln -s mke2fs "$root/usr/bin/mkfs.ext4"
  ln -s kmod "$root/usr/bin/modprobe"
  for name in $("$root/usr/libexec/busybox" --list); do
    [[ -e $root/usr/bin/$name ]] || ln -s ../libexec/busybox "$root/usr/bin/$name"
  done
  cp "$tree/etc/mke2fs.conf" "$root/etc/"
  ln -s /proc/mounts "$root/etc/mtab"
  echo 'root:x:0:0:root:/root:/bin/bash' >"$root/etc/passwd"
}

build_systemd() {
  local root=$work/systemd name
  mkdir -p "$root"/{etc,usr/lib}
  cp -a "$tree"/usr/lib/{systemd,udev,sysusers.d} "$root/usr/lib/"
  for name in systemctl journalctl udevadm systemd-{escape,run,sysusers,tmpfiles} fsck getent cryptsetup dmsetup chattr; do
    add_program "$root" "$name"
  done
  for name in systemd systemd-{journald,fsck,shutdown,cryptsetup}; do add_libraries "$root" "$tree/usr/lib/systemd/$name"; done
  ln -s e2fsck "$root/usr/bin/fsck.ext4"
  echo ID=debian >"$root/etc/os-release"
}

build_files() {
  local root=$work/files name
  for name in python3 mdb_load mdb_stat flock pgrep fusermount3; do add_program "$root" "$name"; done
  chmod u+s "$root/usr/bin/fusermount3"
  cp -a "$tree"/usr/lib/python3.* "$root/usr/lib/"
}

# add_modules copies the modules and their dependencies, uncompressed. An older kernel lacks some of them.
add_modules() {
  local from=$work/kernel/lib/modules/$version to=$work/base/usr/lib/modules/$version file target
  kmod depmod -b "$work/kernel" "$version"
  mkdir -p "$to"
  cp "$from"/modules.{order,builtin,builtin.modinfo} "$to/"
  kmod modprobe -C /dev/null -d "$work/kernel" -S "$version" --show-depends -a "${modules[@]}" >"$work/modules" ||
    [[ ${GUEST_KERNEL:-} ]]
  awk '$1 == "insmod" { print $2 }' "$work/modules" | sort -u | while read -r file; do
    target=$to/${file##*/}
    case $file in
      *.xz) xz -dc "$file" >"${target%.xz}" ;;
      *.zst) zstd -qdc "$file" >"${target%.zst}" ;;
      *) cp "$file" "$target" ;;
    esac
  done
  kmod depmod -b "$work/base" "$version"
}

# extract_kernel MAGIC COMMAND... decompresses the kernel, which saves seconds of each boot.
extract_kernel() {
  local image=$work/kernel/boot/vmlinuz-$version at
  while IFS=: read -r at _; do
    # The decompressor complains about the bytes after the stream.
    tail -c +$((at + 1)) "$image" | "${@:2}" >"$out/kernel" 2>/dev/null || true
    [[ $(head -c4 "$out/kernel") == $'\x7fELF' ]] && return 0
  done < <(grep -abo "$1" "$image")
  return 1
}

pack() { (cd "$work/$1" && find . -print0 | sort -z | cpio -0o -H newc -R 0:0 --quiet) >"$out/$1.cpio"; }

exec 9>"$out/lock"
flock 9
stamp="$kernel_package $kernel_suite $(sha256sum <"$here/build.sh")"
[[ -f $out/stamp && $(<"$out/stamp") == "$stamp" ]] && exit 0
rm -rf "$out/stamp" "$work"
for tool in apt-get cpio xz zstd; do
  command -v "$tool" >/dev/null || fail "$tool is missing; the guest is built on Debian 12 with cpio, xz-utils and zstd"
done

log "downloading and unpacking packages"
unpack_packages
log "downloading and unpacking $kernel_package"
unpack_kernel
log "building the initramfs for $version"
build_base
add_modules
add_program "$work/fio" fio
build_files
build_systemd
pack base
pack files
pack fio
pack systemd
extract_kernel $'\x28\xb5\x2f\xfd' zstd -qdc || extract_kernel $'\xfd7zXZ' xz -qdc ||
  cp "$work/kernel/boot/vmlinuz-$version" "$out/kernel"
rm -rf "$work"
echo "$stamp" >"$out/stamp"
