#!/bin/bash
# Serves the web console for a temporary sandbox with an example, until interrupted. Run it with "make console".
# $1 is the directory that contains ovn-vpc.
set -euo pipefail
cd "$(dirname "$0")/../.."
PATH=$1:$PATH
unset OVN_VPC_SERVER
export OVN_VPC_CONFIG=/dev/null
dir=$(mktemp -d)
server=

cleanup() {
	trap '' HUP INT TERM
	if [ -n "$server" ]; then
		kill "$server" 2>/dev/null || true
		wait "$server" || true
	fi
	[ ! -d "$dir/ovn" ] || ovn-vpc sandbox down --purge --dir "$dir/ovn"
	rm -rf "$dir"
}
trap cleanup EXIT
trap 'exit 0' HUP INT TERM

# fail prints the log of the step that failed.
fail() {
	cat "$dir/log" >&2
	exit 1
}

ovn-vpc sandbox up --vxlan --dir "$dir/ovn" >/dev/null
eval "$(ovn-vpc sandbox env --dir "$dir/ovn")"
{
	ovn-vpc apply -f hack/console/vpcs.yaml -m "Create the shop"
	ovn-vpc acl rule add shop/web --protocol icmp --description ping -m "Allow ping to the web tier" --wait sb
} >"$dir/log" 2>&1 || fail

ovn-vpc serve --listen "127.0.0.1:${PORT:-0}" --drift-interval 10s 2>"$dir/log" &
server=$!
until url=$(grep -om1 'http://127.0.0.1:[0-9]*' "$dir/log"); do
	kill -0 $server 2>/dev/null || fail
	sleep 0.1
done
cat <<END
The console is at $url/

The sandbox has no hypervisors, so all attachments are down. "make lab-up" starts a lab with real ones.
To watch a change appear, run this in another terminal:

  bin/ovn-vpc --server $url delete attachment shop/web-3

Press Ctrl-C to stop the server and delete the sandbox.
END
wait $server || fail
