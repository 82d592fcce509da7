#!/bin/bash
# Installs the program $1 into bin/, from conda-forge's package, unless it is already there or on the PATH.
# Debian 12 has no package of these programs.
set -euo pipefail
cd "$(dirname "$0")/.."

program=$1
case $program in
golangci-lint) # the version in the Makefile
	package=golangci-lint-2.12.2-hfc2019e_0
	sha256=7947f722958f24886f976d5dd82e2d2699c9a8f560f6427573a6545db051792b
	;;
lychee)
	package=lychee-0.23.0-he64ecbb_0
	sha256=0b1bc4b4a8fde5bf474f5b63c64fe356b3f47034f1d485fedd630b2d17de8fb5
	;;
mdbook)
	package=mdbook-0.5.2-hb17b654_0
	sha256=2657d098213214b835a905e8fadb4e07420e74743462e3fa8951c5b7cc6e1947
	;;
tofu)
	package=opentofu-1.11.5-ha770c72_0
	sha256=e960bb0f76a530a78c50a36f9e4cbfc69c64dcf2162382a1d250afa7f8dca27b
	;;
*)
	echo "usage: $0 golangci-lint|lychee|mdbook|tofu" >&2
	exit 1
	;;
esac
if PATH=$PATH:bin command -v "$program" >/dev/null; then
	exit
fi

release=${package%-*}
platform=$(uname -sm)
if [ "$platform" != 'Linux x86_64' ]; then
	echo "setup: cannot install $release on $platform; install it yourself, and put $program on the PATH" >&2
	exit 1
fi
hack/setup.sh download

echo "setup: installing $release as bin/$program"
mkdir -p bin
dir=$(mktemp -d "bin/$program.XXXXXX")
trap 'rm -rf "$dir"' EXIT
url=https://conda.anaconda.org/conda-forge/linux-64/$package.conda
curl --fail --silent --show-error --location --proto '=https' --retry 3 --output "$dir/$package.conda" "$url"
sha256sum --check --quiet <<<"$sha256  $dir/$package.conda"

# A conda package is a zip file with two compressed tar files. The programs need only the C libraries.
# Without --touch, the program would be older than the Makefile, and make would compile it again.
unzip -p "$dir/$package.conda" "pkg-$package.tar.zst" | tar -x --zstd --no-same-owner --touch -C "$dir" "bin/$program"
mv "$dir/bin/$program" "bin/$program"
