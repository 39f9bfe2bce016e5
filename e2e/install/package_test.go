package install

import (
	"cmp"
	"debug/elf"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

func TestPackagesAreReproducibleAndInstall(t *testing.T) {
	u := newUser(t, "dpkg-deb", "dpkg")
	wanted := cmp.Or(*arches, runtime.GOARCH)
	u.env = append(u.env, "ARCHES="+wanted, "ARCH="+runtime.GOARCH)
	// The second build starts with an empty build cache. With the shared one it would compile
	// nothing, and so could not differ from the first.
	u.sh(`
		git clone -q ` + exampleURL + ` first
		mkdir -p first/dist && touch first/dist/strake-0.whl first/dist/strake_0_amd64.deb
		make -C first dist
		test ! -e first/dist/strake_0_amd64.deb
		rm first/dist/strake-0.whl # This fails unless the wheel was kept.
		(
			umask 077
			export TZ=Pacific/Auckland GOCACHE="$HOME/cache"
			git clone -q ` + exampleURL + ` "second copy"
			make -C "second copy" dist
		)
		grep -rqF strake/ctl.Commit cache # It did compile there.
		diff first/dist/SHA256SUMS "second copy/dist/SHA256SUMS"
		mv first/dist .
		rm -rf first "second copy" cache
		cd dist && sha256sum --check SHA256SUMS`)

	for arch := range strings.FieldsSeq(wanted) {
		u.sh(`A=` + arch + `
			mkdir tar-$A
			tar -xzf dist/strake_*_linux_$A.tar.gz -C tar-$A --strip-components=1 --no-overwrite-dir
			test "$(dpkg-deb --field dist/strake_*_$A.deb Architecture)" = $A
			dpkg-deb --fsys-tarfile dist/strake_*_$A.deb | tar -xO ./usr/bin/strake | cmp - tar-$A/bin/strake`)
		checkStatic(t, filepath.Join(u.home, "tar-"+arch, "bin/strake"), arch)
	}
	u.sh(`tar-$ARCH/bin/strake version | grep "^strake $(dpkg-deb --field dist/strake_*_$ARCH.deb Version) "`)
	u.checkFiles(filepath.Join(u.home, "tar-"+runtime.GOARCH), "/usr/local")

	if os.Geteuid() != 0 {
		u.sh(`dpkg-deb --extract dist/strake_*_$ARCH.deb root`)
		u.useDeb()
		skiptest.Missing(t, "the .deb's scripts cannot run: dpkg --install needs root")
	}
	// The empty root has no packages, so dependencies are not checked.
	const dpkg = `dpkg --root="$HOME/root" --log=/dev/null --force-script-chrootless --force-depends `
	u.sh(`
		mkdir -p root/etc root/var/lib/dpkg root/var/lib/strake
		touch root/etc/passwd root/etc/group root/var/lib/strake/data
		` + dpkg + `--install dist/strake_*_$ARCH.deb
		grep '^strake:.*:/var/lib/strake:/usr/sbin/nologin$' root/etc/passwd
		cmp root/etc/strake/strake.toml root/usr/share/strake/strake.toml`)
	u.useDeb()
	u.sh(`
		echo '# edited' >>root/etc/strake/strake.toml
		` + dpkg + `--install dist/strake_*_$ARCH.deb
		grep '^# edited' root/etc/strake/strake.toml
		mkdir -p root/etc/systemd/system/multi-user.target.wants
		touch root/etc/systemd/system/multi-user.target.wants/strake-mount@runs.service
		` + dpkg + `--install dist/strake-rdma_*_$ARCH.deb # in place of strake
		` + dpkg + `--purge strake
		grep '^# edited' root/etc/strake/strake.toml
		cmp root/etc/needrestart/conf.d/strake.conf root/usr/share/strake/needrestart.conf
		grep -q libnl root/usr/share/doc/strake/THIRD_PARTY_NOTICES_RDMA
		root/usr/bin/strake version --rdma require
		` + dpkg + `--purge strake-rdma
		test ! -e root/usr/bin/strake
		test ! -e root/etc/strake
		test ! -e root/etc/needrestart/conf.d/strake.conf
		test ! -e root/etc/systemd/system/multi-user.target.wants/strake-mount@runs.service
		test -e root/var/lib/strake/data`)
}

func (u *user) useDeb() {
	u.checkFiles(filepath.Join(u.home, "root/usr"), "/usr")
	u.useCell(filepath.Join(u.home, "root/usr/bin/strake"), "")
}

func checkStatic(t *testing.T, binary, arch string) {
	t.Helper()
	f, err := elf.Open(binary)
	must(t, err)
	defer f.Close()
	want := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[arch]
	if dynamic := f.Section(".interp") != nil; f.Machine != want || dynamic {
		t.Errorf("%s is for %v (dynamic: %t), want a static binary for %v", binary, f.Machine, dynamic, want)
	}
}
