# The deb and rpm packages. hack/dist.sh sets the variables and prepares bin/dist.
name: ovn-vpc
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: The ovn-vpc authors
homepage: https://github.com/ovn-vpc/ovn-vpc
license: Apache-2.0
description: |
  Declarative VPCs on OVN
  ovn-vpc translates VPC, tier and ACL specs into the OVN northbound database.
  The package contains the command line, the REST server and the hypervisor
  agent. It does not enable or start a service.

contents:
  - {src: bin/dist/program/ovn-vpc, dst: /usr/bin/ovn-vpc}
  - {src: bin/dist/packaging/*.service, dst: /usr/lib/systemd/system/}
  - {src: bin/dist/packaging/*.socket, dst: /usr/lib/systemd/system/}
  - {src: bin/dist/packaging/default/*, dst: /etc/default/, type: config|noreplace}
  - {src: bin/dist/man/*, dst: /usr/share/man/man1/}
  - {src: bin/dist/completions/ovn-vpc, dst: /usr/share/bash-completion/completions/ovn-vpc}
  - {src: bin/dist/completions/ovn-vpc.fish, dst: /usr/share/fish/vendor_completions.d/ovn-vpc.fish}
  - {src: bin/dist/completions/_ovn-vpc, dst: /usr/share/zsh/vendor-completions/_ovn-vpc, packager: deb}
  - {src: bin/dist/completions/_ovn-vpc, dst: /usr/share/zsh/site-functions/_ovn-vpc, packager: rpm}
  - {src: bin/dist/examples, dst: /usr/share/ovn-vpc/examples, type: tree}
  - {src: bin/dist/packaging/prometheus/ovn-vpc.rules.yml, dst: /usr/share/ovn-vpc/prometheus/ovn-vpc.rules.yml}
  - {src: bin/dist/changelog.gz, dst: /usr/share/doc/ovn-vpc/changelog.gz, file_info: {mode: 0644}}
  - {src: bin/dist/program/LICENSE, dst: /usr/share/doc/ovn-vpc/copyright, packager: deb}
  - {src: bin/dist/program/LICENSE, dst: /usr/share/licenses/ovn-vpc/LICENSE, type: license, packager: rpm}
  - {src: bin/dist/program/third-party-licenses.txt, dst: /usr/share/ovn-vpc/third-party-licenses.txt}

scripts:
  postinstall: packaging/scripts/postinstall.sh
  preremove: packaging/scripts/preremove.sh
  postremove: packaging/scripts/postremove.sh

# The default is the name of the machine, which differs between builds.
rpm: {buildhost: localhost}

# The installation script needs useradd.
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/usr/sbin/useradd]}
