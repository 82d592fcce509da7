#!/bin/bash
# Builds release files into dist/. Run it with "make dist" or "make deb", which set the flags of Go.
#
#   hack/dist.sh linux_amd64 ...  all files for these platforms
#   hack/dist.sh deb              only the Debian package for this machine
#
# The files must not depend on the directory, user, umask, locale or time of the build. test/dist checks that.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
export LC_ALL=C TZ=UTC

# All timestamps are that of the commit.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

# Debian 12's npm has no sbom command.
npm=npm@10.9.11
work=$PWD/bin/dist

# copy_package_files copies the sources that the deb and rpm packages contain, without the modes and times
# of this checkout, the tests of the examples, and the state that OpenTofu leaves in an example.
copy_package_files() {
	tar -c --mode=u+rw,go=rX --mtime="@$SOURCE_DATE_EPOCH" \
		--exclude='*_test.go' --exclude='.terraform*' --exclude='*.tfstate*' --exclude=packaging/ansible examples packaging |
		tar -x --no-same-owner -C "$work"
	gzip -9n <CHANGELOG.md >"$work/changelog.gz"
}

# print_go_sbom prints the CycloneDX SBOM of the Go binary $1. It leaves out the checksums of the
# generator's own binary, which depend on how that was compiled.
print_go_sbom() {
	bin/cyclonedx-gomod bin -json -std -noserial -notimestamp -version "v$VERSION" "$1" | jq 'del(.metadata.tools[].hashes)'
}

# add_console_sbom adds the npm packages of the web console to the SBOM on standard input.
add_console_sbom() {
	jq --slurpfile console "$work/console.cdx.json" '
		$console[0] as $console | .metadata.component."bom-ref" as $program |
		(.dependencies[] | select(.ref == $program) | .dependsOn) += [$console.metadata.component."bom-ref"] |
		.components += [$console.metadata.component] + $console.components |
		.dependencies += $console.dependencies'
}

# compile_program writes ovn-vpc for the operating system $1 and the architecture $2, and its licenses, to $work/program.
compile_program() {
	rm -rf "$work/program"
	GOOS=$1 GOARCH=$2 go build -ldflags '-s -w' -o "$work/program/" ./cmd/ovn-vpc
	GOOS=$1 GOARCH=$2 hack/licenses.sh cmd/ovn-vpc "$work/program"
}

# build_package packs the compiled program in the format $1 for the architecture $2.
build_package() {
	ARCH=$2 bin/nfpm package --config packaging/nfpm.yaml --packager "$1" --target dist/
}

# build_program builds the archive and SBOM of ovn-vpc for the operating system $1 and the architecture $2.
# For Linux it also builds the packages.
build_program() {
	local dir=$work/program release=dist/ovn-vpc_${VERSION}_$1_$2 program
	program=ovn-vpc$(GOOS=$1 go env GOEXE)
	compile_program "$1" "$2"
	print_go_sbom "$dir/$program" | add_console_sbom >"$release.cdx.json"
	if [ "$1" = windows ]; then
		go run ./hack/zip "$dir"/* >"$release.zip"
	else
		tar -c -C "$dir" --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$program" LICENSE third-party-licenses.txt |
			gzip -n >"$release.tar.gz"
	fi
	if [ "$1" = linux ]; then
		build_package deb "$2"
		build_package rpm "$2"
	fi
}

# build_provider builds the archive and SBOM of the OpenTofu provider for the operating system $1 and the
# architecture $2, with the names that a registry requires.
build_provider() {
	local name=terraform-provider-ovnvpc dir=$work/provider program
	local release=dist/${name}_${VERSION}_$1_$2
	program=${name}_v$VERSION$(GOOS=$1 go env GOEXE)
	rm -rf "$dir"
	GOOS=$1 GOARCH=$2 go build -C "cmd/$name" -ldflags "-s -w -X main.version=v$VERSION" -o "$dir/$program" .
	GOOS=$1 GOARCH=$2 hack/licenses.sh "cmd/$name" "$dir"
	# The binary records only the relative path of the main module, which go.mod replaces.
	print_go_sbom "$dir/$program" | sed "s|\.\./\.\.|github.com/ovn-vpc/ovn-vpc|; s|(devel)|v$VERSION|" >"$release.cdx.json"
	go run ./hack/zip "$dir"/* >"$release.zip"
}

rm -rf "$work"
mkdir -p dist "$work"
find dist -maxdepth 1 -type f -delete # dist/ovn belongs to "make ovn-debs"
copy_package_files
# The program takes its version from Git.
compile_program "$(go env GOHOSTOS)" "$(go env GOHOSTARCH)"
VERSION=$("$work/program/ovn-vpc" --version | sed -n '1s/^ovn-vpc v//p')
export VERSION
go run ./hack/mangen "$work" "$VERSION"
gzip -9n "$work"/man/*

if [ "$*" = deb ]; then
	build_package deb "$(go env GOHOSTARCH)"
	exit
fi

(cd server/console && npx --yes --prefer-offline $npm sbom --sbom-format cyclonedx --omit dev --package-lock-only) >"$work/console.cdx.json"

for platform in "$@"; do
	build_program "${platform%_*}" "${platform#*_}"
	build_provider "${platform%_*}" "${platform#*_}"
done

(cd dist && sha256sum ovn-vpc* terraform-provider-* >SHA256SUMS)
find dist -maxdepth 1 -type f | sort
