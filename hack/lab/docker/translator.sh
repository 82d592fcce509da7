#!/bin/bash
# Entrypoint of the translator container. Runs the API server and creates the lab's VPCs if there are
# none yet. "docker compose exec translator ovn-vpc" also uses this server.
set -euo pipefail
. /usr/local/lib/ovn-lab/common.sh
disable_checksum_offload eth0
# Name only the database servers that the profile starts. "ovn-vpc doctor" reports any other as lost.
OVN_NB_DB=$(list_remotes 6641)
OVN_SB_DB=$(list_remotes 6642)
export OVN_NB_DB OVN_SB_DB
# --insecure is acceptable here: the port is published only on loopback, and any client on the
# underlay can already reach the databases. ready.sh uses the metrics port.
ovn-vpc serve --listen 0.0.0.0:8443 --insecure --metrics-listen 127.0.0.1:9476 &
until /usr/local/lib/ovn-lab/ready.sh 2>/dev/null; do
	kill -0 $! # abort if the server has exited
	sleep 0.1
done
vpcs=$(ovn-vpc get vpcs -o name)
if [ -z "$vpcs" ]; then
	ovn-vpc apply -f hack/demo/vpc.yaml -f examples/public-web/ --wait sb
fi
touch /tmp/applied
supervise
