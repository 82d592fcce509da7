#!/bin/bash
# Installs OpenTofu as bin/tofu, from conda-forge's package. Debian has none. Run it with "make setup-tofu".
set -euo pipefail
cd "$(dirname "$0")/.."

version=1.11.5
package=opentofu-$version-ha770c72_0
url=https://conda.anaconda.org/conda-forge/linux-64/$package.conda
sha256=e960bb0f76a530a78c50a36f9e4cbfc69c64dcf2162382a1d250afa7f8dca27b

platform=$(uname -sm)
if [ "$platform" != 'Linux x86_64' ]; then
	echo "setup: cannot install OpenTofu on $platform; install version $version yourself, and put tofu on the PATH" >&2
	exit 1
fi
hack/setup.sh download

echo "setup: installing OpenTofu $version as bin/tofu"
mkdir -p bin
dir=$(mktemp -d bin/tofu.XXXXXX)
trap 'rm -rf "$dir"' EXIT
curl --fail --silent --show-error --location --proto '=https' --retry 3 --output "$dir/$package.conda" "$url"
sha256sum --check --quiet <<<"$sha256  $dir/$package.conda"

# A conda package is a zip file with two compressed tar files. The binary is static.
unzip -p "$dir/$package.conda" "pkg-$package.tar.zst" | tar -x --zstd --no-same-owner -C "$dir" bin/tofu
mv "$dir/bin/tofu" bin/tofu
