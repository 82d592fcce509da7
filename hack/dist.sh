#!/bin/bash
# Builds the release files for the architectures $@ into dist/. Run it with "make dist".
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

# The licenses of the libraries in the binary: first the Go modules, then the web console's packages.
{
	GOOS=linux go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/ovn-vpc | LC_ALL=C sort -u |
		while read -r module dir; do
			find "$dir" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|copying\|notice\)[^/]*' | LC_ALL=C sort | while read -r file; do
				printf '== %s: %s\n\n%s\n\n' "$module" "${file##*/}" "$(<"$file")"
			done
		done
	cat server/console/static/assets/licenses.txt
} >bin/dist/third-party-licenses.txt

for ARCH in "$@"; do
	binary=dist/ovn-vpc_${VERSION}_linux_$ARCH
	GOOS=linux GOARCH=$ARCH go build -trimpath -ldflags '-s -w' -o "$binary" ./cmd/ovn-vpc
	cp "$binary" bin/dist/ovn-vpc
	for format in deb rpm; do
		bin/nfpm package --config packaging/nfpm.yaml --packager $format --target dist/
	done
done

(cd dist && sha256sum ovn-vpc* >SHA256SUMS)
ls -1 dist/*
