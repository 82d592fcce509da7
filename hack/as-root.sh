#!/bin/bash
# Runs a command as root, with sudo unless the caller is root. The Makefile passes this script to
# "go run -exec" and "go test -exec", so that Go compiles as the user and leaves no files of root.
set -euo pipefail
[ "$(id -u)" != 0 ] || exec "$@"

command -v sudo >/dev/null || {
	echo "network namespaces require root: install sudo, or run make as root" >&2
	exit 1
}
# sudo resets the environment. Keep the user's programs and the settings of the tests.
variables=("PATH=$PATH:/usr/sbin:/sbin")
for name in "${!OVN_VPC_TEST_@}" ${GOGC:+GOGC}; do variables+=("$name=${!name}"); done
exec sudo env "${variables[@]}" "$@"
