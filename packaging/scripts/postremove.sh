#!/bin/sh
# Deletes the agent's recorded connections when the package is removed for good.
# For that, dpkg passes "purge" and rpm passes 0.
set -e
case $1 in
purge | 0)
	rm -rf /var/lib/ovn-vpc
	;;
esac
