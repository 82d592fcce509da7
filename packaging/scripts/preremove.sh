#!/bin/sh
# Stops and disables the services, unless the package is being upgraded.
# For a removal, dpkg passes "remove" and rpm passes 0.
set -e
case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl disable --now ovn-vpc-server.service ovn-vpc-agent.service || true
		systemctl disable --now ovn-vpc-db@nb.socket ovn-vpc-db@sb.socket || true
	fi
	;;
esac
