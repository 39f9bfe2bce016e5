#!/bin/sh
# Prints the licences of the C libraries that strake-rdma links, from this machine's packages.
set -eu
echo "This build of strake also contains rdma-core, libnl and the GNU C Library, linked statically."
echo "The last two are under the GNU LGPL 2.1. To link other versions of them, install those and run"
echo "'make build RDMA=1' in strake's source. The source of each is that of the package named below."
for package in libibverbs-dev libnl-3-dev libc6-dev; do
  printf '\n======== %s %s\n\n' $package "$(dpkg-query -W -f '${Version}' $package 2>/dev/null || true)"
  cat /usr/share/doc/$package/copyright 2>/dev/null || echo "See the package for its licence."
done
if [ -f /usr/share/common-licenses/LGPL-2.1 ]; then
  printf '\n======== LGPL-2.1\n\n'
  cat /usr/share/common-licenses/LGPL-2.1
fi
