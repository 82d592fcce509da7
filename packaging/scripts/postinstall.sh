#!/bin/sh
# Creates the server's user and configuration directory, and restarts running services.
set -e
getent group ovn-vpc >/dev/null || groupadd --system ovn-vpc
getent passwd ovn-vpc >/dev/null ||
	useradd --system --gid ovn-vpc --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin ovn-vpc
# New files inherit the group, so that the server can read them with mode 640.
[ -d /etc/ovn-vpc ] || install -d -m 2750 -g ovn-vpc /etc/ovn-vpc
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	systemctl try-restart ovn-vpc-server.service ovn-vpc-agent.service || true
fi
