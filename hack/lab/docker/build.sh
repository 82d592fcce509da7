#!/bin/sh
# Installs ovn-vpc and lab-node into directory $1. Builds them if Go is available, and otherwise
# copies the binaries that hack/lab.sh built.
set -eu
mkdir -p "$1"
if command -v go >/dev/null; then
	make build-console # installs Node.js
	CGO_ENABLED=0 go build -o "$1/" ./cmd/ovn-vpc ./hack/lab/docker/lab-node
else
	cp "bin/linux-$(dpkg --print-architecture)/ovn-vpc" "bin/linux-$(dpkg --print-architecture)/lab-node" "$1/"
fi
