#!/bin/bash
# Copies the provider of version $1 to the directory in which "tofu init" looks before it asks a registry.
# Run it with "make install-provider".
set -euo pipefail
cd "$(dirname "$0")/.."

# OpenTofu selects a version such as 0.1.0-dev only if the configuration names it, so leave out the suffix.
version=${1%%[-+]*}
dir=$HOME/.terraform.d/plugins/registry.opentofu.org/ovn-vpc/ovnvpc/$version/$(go env GOOS)_$(go env GOARCH)
mkdir -p "$dir"
install bin/provider/terraform-provider-ovnvpc "$dir/terraform-provider-ovnvpc_v$version"
echo "Installed the provider in $dir"
