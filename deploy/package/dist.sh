#!/bin/sh
# Usage: dist.sh VERSION SHARE ARCH...
#
# Packs bin/linux-ARCH/strake, and strake-rdma if it is there, into dist/ as a tar.gz
# and a .deb each, with checksums, for `make dist`. The output depends on the inputs and SOURCE_DATE_EPOCH, and not
# on the user, umask, directory or time of the build.
set -eu
umask 022
export LC_ALL=C TZ=UTC
version=${1#v} share=$2
shift 2

# A package version starts with a digit and grows. Any other VERSION, such as a
# commit, gets the commit's time in front and sorts before every release.
version=$(printf %s "$version" | sed 's/-\(alpha\|beta\|rc\)/~\1/; s/[^0-9A-Za-z.~]/+/g')
case $version in
  [0-9]*.*) ;;
  *) version=0.0.0+git$(date -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S).$version ;;
esac

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
normalize() { chmod -R u=rwX,go=rX,a-s "$1" && find "$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +; }

tarball() { # tarball ARCH PACKAGE: unpacks into /usr/local with --strip-components=1
  name=$2_${version}_linux_$1
  deploy/package/install.sh "bin/linux-$1/$2" "$share" /usr/local "$stage/tar-$1"
  mv "$stage/tar-$1/usr/local" "$stage/$name"
  normalize "$stage/$name"
  tar -C "$stage" --format=gnu --sort=name --owner=0 --group=0 --numeric-owner -cf "$stage/out/$name.tar" "$name"
  gzip -n "$stage/out/$name.tar"
}

deb() { # deb ARCH PACKAGE
  root=$stage/deb-$1-$2
  deploy/package/install.sh "bin/linux-$1/$2" "$share" /usr "$root"
  gzip -9n "$root"/usr/share/man/man1/*
  mv "$root/usr/share/zsh/site-functions" "$root/usr/share/zsh/vendor-completions"
  install -D -m 644 deploy/package/needrestart.conf "$root/etc/needrestart/conf.d/strake.conf"
  kib=$(($(find "$root" -type f -exec cat {} + | wc -c) / 1024))
  mkdir "$root/DEBIAN"
  sed "s/@VERSION@/$version/; s/@ARCH@/$1/; s/@SIZE@/$kib/" "deploy/package/control${2#strake}" >"$root/DEBIAN/control"
  install -m 755 deploy/package/postinst deploy/package/prerm deploy/package/postrm "$root/DEBIAN"
  echo /etc/needrestart/conf.d/strake.conf >"$root/DEBIAN/conffiles"
  (cd "$root" && find usr -type f | sort | xargs md5sum) >"$root/DEBIAN/md5sums"
  normalize "$root"
  dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$stage/out/$2_${version}_$1.deb" >/dev/null
}

mkdir "$stage/out"
for arch; do
  for package in strake strake-rdma; do
    [ $package = strake ] || [ -f "bin/linux-$arch/$package" ] || continue
    tarball "$arch" $package
    deb "$arch" $package
  done
done
(cd "$stage/out" && sha256sum strake* >SHA256SUMS)
# Replace the packages of earlier runs, but keep other files, such as the wheel.
mkdir -p dist
rm -f dist/strake*_linux_*.tar.gz dist/strake*.deb
mv "$stage"/out/* dist
cat dist/SHA256SUMS
