#!/bin/bash
# Generates the provider's reference pages from its schema, templates and examples.
#
#   hack/provider-docs.sh update   rewrites the pages; run it with "make provider-docs"
#   hack/provider-docs.sh check    fails if they are out of date
set -euo pipefail
cd "$(dirname "$0")/.."

case "$*" in
update | check) ;;
*) echo "usage: $0 update|check" >&2; exit 1 ;;
esac
provider=cmd/terraform-provider-ovnvpc
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

export TF_CLI_CONFIG_FILE=$work/tofurc
cat >"$TF_CLI_CONFIG_FILE" <<END
provider_installation {
  dev_overrides {
    "ovn-vpc/ovnvpc" = "$PWD/bin/provider"
  }
}
END

# All examples together form one configuration, which must be valid.
tofu fmt -check -diff -recursive "$provider/examples" examples/opentofu
find "$provider/examples" -name '*.tf' -exec cat {} + >"$work/main.tf"
if ! output=$(tofu -chdir="$work" validate -no-color 2>&1); then
	echo "$output" >&2
	echo "provider-docs: an example in $provider/examples is invalid" >&2
	exit 1
fi

# tfplugindocs looks for the provider's short name.
tofu -chdir="$work" providers schema -json | sed 's#"registry.opentofu.org/ovn-vpc/ovnvpc"#"ovnvpc"#' >"$work/schema.json"
cp -r "$provider/examples" "$provider/templates" "$work"
bin/tfplugindocs generate --provider-dir "$work" --provider-name ovnvpc --providers-schema "$work/schema.json" >/dev/null

if [ "$1" = update ]; then
	rm -rf "$provider/docs"
	cp -r "$work/docs" "$provider/docs"
elif ! diff -ru "$provider/docs" "$work/docs"; then
	echo "provider-docs: $provider/docs is out of date: run make provider-docs" >&2
	exit 1
fi
