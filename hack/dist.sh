#!/bin/bash
# Builds the release files for the platforms $@, such as linux_amd64, into dist/. Run it with "make dist".
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
export CGO_ENABLED=0

# Packages take their timestamps from the commit, so that a rebuild gives the same files.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
VERSION=$(bin/ovn-vpc --version | sed -n '1s/^ovn-vpc v//p')
export SOURCE_DATE_EPOCH VERSION ARCH

rm -rf dist bin/dist
mkdir -p dist
go run ./hack/mangen bin/dist "$VERSION"
gzip -9n bin/dist/man/*

# print_licenses prints the licenses of the libraries in the binary for the operating system $1:
# first the Go modules, then the web console's packages.
print_licenses() {
	GOOS=$1 go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/ovn-vpc | LC_ALL=C sort -u |
		while read -r module dir; do
			find "$dir" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|copying\|notice\)[^/]*' | LC_ALL=C sort | while read -r file; do
				printf '== %s: %s\n\n%s\n\n' "$module" "${file##*/}" "$(<"$file")"
			done
		done
	cat server/console/static/assets/licenses.txt
}

cp LICENSE bin/dist/
for platform in "$@"; do
	os=${platform%_*}
	ARCH=${platform#*_}
	program=ovn-vpc$(GOOS=$os go env GOEXE)
	release=dist/ovn-vpc_${VERSION}_$platform
	GOOS=$os GOARCH=$ARCH go build -trimpath -ldflags '-s -w' -o "bin/dist/$program" ./cmd/ovn-vpc
	print_licenses "$os" >bin/dist/third-party-licenses.txt
	if [ "$os" = linux ]; then
		cp bin/dist/ovn-vpc "$release"
		for format in deb rpm; do
			bin/nfpm package --config packaging/nfpm.yaml --packager $format --target dist/
		done
	else
		tar -c -C bin/dist --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$program" LICENSE third-party-licenses.txt |
			gzip -n >"$release.tar.gz"
	fi
done

(cd dist && sha256sum ovn-vpc* >SHA256SUMS)
ls -1 dist/*
