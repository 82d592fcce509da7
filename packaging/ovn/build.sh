#!/bin/bash
# Rebuilds Debian 13's OVN with length-checks.patch, in a throwaway Debian 13. Run it with "make ovn-debs".
#
#   packaging/ovn/build.sh [ARCHITECTURE]
#
# The result, dist/ovn/ARCHITECTURE, is an apt source with ovn-common, ovn-host and ovn-central. The playbook copies it to the hosts.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The version sorts after a rebuild by Debian (BASE+b1), and before Debian's first update (BASE+deb13u1).
version=$(<packaging/ovn/version)
base=${version%+deb13u1~*}
architecture=${1:-$(dpkg --print-architecture)}
output=dist/ovn/$architecture

# unpack_source runs in the new root. It fails if Debian has any other version than the one that the patch fits.
unpack_source() {
	sed 's/^deb /deb-src /' /etc/apt/sources.list >/etc/apt/sources.list.d/source.list
	apt-get --quiet --error-on=any update
	apt-get --quiet source --download-only ovn

	local found
	found=$(sed -n 's/^Version: //p;T;q' ovn_*.dsc)
	if [ "$found" != "$base" ]; then
		cat >&2 <<-END

			ovn-debs: Debian 13 now has OVN $found, but our patch fits only $base.
			Look up CVE-2026-5367 and CVE-2026-5265 at https://security-tracker.debian.org/tracker/source-package/ovn.
			If Debian has fixed both, skip this step: the playbook then installs Debian's packages.
			Otherwise use a newer ovn-vpc, or see "Use a newer OVN than Debian's" in docs/how-to/upgrade.md.

		END
		return 1
	fi
	dpkg-source --extract "ovn_$base.dsc" ovn
}

# build_packages runs in the new root, and leaves the apt source in /build/result.
build_packages() {
	cp length-checks.patch ovn/debian/patches
	echo length-checks.patch >>ovn/debian/patches/series

	# The files in the packages get this date, so a fixed date makes the build reproducible.
	cat - ovn/debian/changelog >changelog <<-END
		ovn ($version) trixie; urgency=high

		  * Check the lengths in packets (CVE-2026-5265, CVE-2026-5367).

		 -- ovn-vpc <root@localhost>  Tue, 05 Jan 2027 00:00:00 +0000

	END
	mv changelog ovn/debian/changelog

	apt-get --quiet --yes --no-install-recommends build-dep ./ovn
	(cd ovn && DEB_BUILD_OPTIONS='nocheck noautodbgsym' dpkg-buildpackage --build=any --no-sign)

	mkdir result
	cp ovn-{common,host,central}_*.deb result
	(cd result && dpkg-scanpackages . >Packages)
}

case $architecture in
amd64 | arm64) ;;
*) echo "ovn-debs: ARCH=$architecture: must be amd64 or arm64" >&2; exit 1 ;;
esac

if [ -e "$output/Packages" ] && [ "$(find "$output" -name "ovn-*_${version}_$architecture.deb" | wc -l)" = 3 ]; then
	echo "ovn-debs: $output already has OVN $version"
	exit
fi

if [ "$architecture" = "$(dpkg --print-architecture)" ]; then
	hack/setup.sh mmdebstrap
else
	hack/setup.sh emulation
fi

work=$(mktemp -d -t ovn-vpc-ovn.XXXXXX)
trap 'rm -rf "$work"' EXIT
mkdir "$work/build"
cp packaging/ovn/length-checks.patch "$work/build"
{
	declare -p version base
	declare -f unpack_source build_packages
	echo 'cd /build; unpack_source; build_packages'
} >"$work/build/steps.sh"

# The new root downloads with this machine's settings, such as a proxy.
apt-config dump Acquire::http Acquire::https Acquire::Check-Valid-Until >"$work/apt.conf"

# mmdebstrap deletes the new root when it ends. That root needs 2 GB, and /tmp is often in memory.
# The result leaves as an archive, so that its files belong to the caller and not to root.
echo "ovn-debs: building OVN $version for $architecture (several minutes, first run only)"
touch "$work/result.tar"
hack/as-root.sh env TMPDIR=/var/tmp WORK="$work" mmdebstrap --variant=buildd --architectures="$architecture" --format=null \
	--dpkgopt=force-unsafe-io --aptopt="$work/apt.conf" \
	--customize-hook='cp -r "$WORK/build" "$1"' \
	--customize-hook='chroot "$1" bash -euo pipefail /build/steps.sh' \
	--customize-hook='tar -c -C "$1/build/result" . >"$WORK/result.tar"' \
	trixie /dev/null \
	'deb http://deb.debian.org/debian trixie main' \
	'deb http://deb.debian.org/debian trixie-updates main' \
	'deb http://deb.debian.org/debian-security trixie-security main' </dev/null

# An interrupted run must not leave a directory that looks complete.
rm -rf "$output" "$output.partial"
mkdir -p "$output.partial"
tar -x --no-same-owner -f "$work/result.tar" -C "$output.partial"
mv "$output.partial" "$output"
ls -1 "$output"/*.deb
