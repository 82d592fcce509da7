#!/bin/sh
# Deletes the agent's recorded connections when the package is removed for good.
# For that, dpkg passes "purge" and rpm passes 0.
set -e
case $1 in
purge | 0)
	rm -f /var/lib/ovn-vpc/connections*.json /var/lib/ovn-vpc/connections*.json.new
	[ ! -d /var/lib/ovn-vpc ] || rmdir --ignore-fail-on-non-empty /var/lib/ovn-vpc
	;;
esac
