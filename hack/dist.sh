#!/bin/bash
# Builds the release files of $VERSION for the platforms $@, such as linux_amd64, into dist/. Run it with "make dist".
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
export CGO_ENABLED=0

# Packages take their timestamps from the commit, so that a rebuild gives the same files.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH VERSION ARCH

rm -rf dist bin/dist
mkdir -p dist
go run ./hack/mangen bin/dist "$VERSION"
gzip -9n bin/dist/man/*

# print_licenses prints the licenses of the Go modules that the program in the directory $1 links on the
# operating system $2. It leaves out the modules of this repository.
print_licenses() {
	GOOS=$2 go list -C "$1" -deps -f '{{with .Module}}{{.Path}} {{.Dir}}{{end}}' . | grep -v '^github.com/ovn-vpc/' | LC_ALL=C sort -u |
		while read -r module dir; do
			find "$dir" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|copying\|notice\)[^/]*' | LC_ALL=C sort | while read -r file; do
				printf '== %s: %s\n\n%s\n\n' "$module" "${file##*/}" "$(<"$file")"
			done
		done
}

# build_provider builds the OpenTofu provider's archive for the operating system $1 and the architecture $2,
# with the names that a registry requires.
build_provider() {
	local name=terraform-provider-ovnvpc dir=$PWD/bin/dist/provider_$1_$2
	local program=$dir/${name}_v$VERSION$(GOOS=$1 go env GOEXE)
	GOOS=$1 GOARCH=$2 go build -C "cmd/$name" -trimpath -ldflags "-s -w -X main.version=v$VERSION" -o "$program" .
	print_licenses "cmd/$name" "$1" >"$dir/third-party-licenses.txt"
	go run ./hack/zip "$program" bin/dist/LICENSE "$dir/third-party-licenses.txt" >"dist/${name}_${VERSION}_$1_$2.zip"
}

install -m 644 LICENSE bin/dist/
for platform in "$@"; do
	os=${platform%_*}
	ARCH=${platform#*_}
	program=ovn-vpc$(GOOS=$os go env GOEXE)
	release=dist/ovn-vpc_${VERSION}_$platform
	GOOS=$os GOARCH=$ARCH go build -trimpath -ldflags '-s -w' -o "bin/dist/$program" ./cmd/ovn-vpc
	print_licenses cmd/ovn-vpc "$os" | cat - server/console/static/assets/licenses.txt >bin/dist/third-party-licenses.txt
	if [ "$os" = linux ]; then
		cp bin/dist/ovn-vpc "$release"
		for format in deb rpm; do
			bin/nfpm package --config packaging/nfpm.yaml --packager $format --target dist/
		done
	else
		tar -c -C bin/dist --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$program" LICENSE third-party-licenses.txt |
			gzip -n >"$release.tar.gz"
	fi
	build_provider "$os" "$ARCH"
done

(cd dist && sha256sum ovn-vpc* terraform-provider-* >SHA256SUMS)
ls -1 dist/*
