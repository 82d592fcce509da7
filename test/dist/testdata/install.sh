#!/bin/bash
# Installs, uses, upgrades and removes /ovn-vpc.deb. It runs in a clean Debian container.
set -eux

rm -f /etc/dpkg/dpkg.cfg.d/docker* # these exclude manual pages
dpkg -i /ovn-vpc.deb
test -z "$(dpkg --verify ovn-vpc)"
ovn-vpc --version | grep -xF "ovn-vpc v$(dpkg-query -W -f '${Version}' ovn-vpc | tr '~' -)"
zcat /usr/share/man/man1/ovn-vpc-apply.1.gz | grep -F -- --prune
. /usr/share/bash-completion/completions/ovn-vpc
complete -p ovn-vpc

# Run the unit's command as the unit's user, with a token file in the configuration directory.
unit=/usr/lib/systemd/system/ovn-vpc-server.service
serve="setpriv --reuid $(sed -n 's/^User=//p' $unit) --regid $(sed -n 's/^Group=//p' $unit) --clear-groups $(sed -n 's/^ExecStart=//p' $unit)"
echo 'OPTIONS="--listen 127.0.0.1:8080"' >>/etc/default/ovn-vpc-server
. /etc/default/ovn-vpc-server
eval "timeout 60 $serve" 2>&1 | grep -F 'to create it, run: ovn-vpc token new'
ovn-vpc token new --name ops --role admin --vpc '*' --append /etc/ovn-vpc/tokens >/root/ops.token
eval "timeout 60 $serve" 2>&1 | grep -F 'chmod 640 /etc/ovn-vpc/tokens'
chmod 640 /etc/ovn-vpc/tokens
eval "$serve &"
export OVN_VPC_SERVER=http://127.0.0.1:8080 OVN_VPC_TOKEN_FILE=/root/ops.token
timeout 60 sh -c 'until ovn-vpc get vpcs; do sleep 0.1; done'
ovn-vpc apply -f /usr/share/ovn-vpc/examples/three-tier/
ovn-vpc verify
kill $!
wait $!

install -D /dev/null /var/lib/ovn-vpc/connections.json
dpkg -i /ovn-vpc.deb
grep ^OPTIONS /etc/default/ovn-vpc-server
test -e /var/lib/ovn-vpc/connections.json

dpkg --purge ovn-vpc
test ! -e /usr/bin/ovn-vpc
test ! -e /etc/default/ovn-vpc-server
test ! -e /var/lib/ovn-vpc
test -e /etc/ovn-vpc/tokens

# The group may exist without the user.
userdel ovn-vpc
groupadd -f --system ovn-vpc
dpkg -i /ovn-vpc.deb
test "$(id -gn ovn-vpc)" = ovn-vpc
