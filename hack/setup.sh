#!/bin/bash
# Installs missing Debian packages that the project needs.
#
#   hack/setup.sh          OVN, Open vSwitch and the tools of "make test"
#   hack/setup.sh full     also Node.js, Chromium, nginx, promtool and FRR, for "make test FULL=1"
#   hack/setup.sh sandbox  only OVN's databases and ovn-northd
#   hack/setup.sh demo     only OVN, Open vSwitch and the tools of the demo
#   hack/setup.sh node     only Node.js and npm, which build the web console
#   hack/setup.sh lint     only ansible-lint
#   hack/setup.sh download only the tools with which install-tool.sh downloads and unpacks a program
#   hack/setup.sh dist     only the tools of dist.sh
#   hack/setup.sh mmdebstrap only mmdebstrap, with which test-readme.sh and packaging/ovn/build.sh install a throwaway Debian
#   hack/setup.sh emulation  mmdebstrap, and qemu for a Debian of another architecture
#   hack/setup.sh compat   also FRR, and unpacks Debian trixie and sid, with their OVN,
#                          into ${OVN_VPC_CACHE:-$HOME/.cache/ovn-vpc};
#                          "compat SUITE" unpacks only trixie, sid or experimental;
#                          "compat SUITE RELEASE" fails unless that suite has this release of OVN
#   hack/setup.sh engine   Docker and Compose, unless they are already available
#   hack/setup.sh kernel   also qemu, and unpacks Debian's kernel into the same cache
#   hack/setup.sh hosts    only systemd-nspawn, and builds the images of test/hosts in the same cache
#
# On other distributions it installs nothing, and names the missing programs and Fedora's packages for them.
#
# The script does not disturb an existing OVN or Open vSwitch installation. It never starts or
# stops a service and never upgrades those packages. It disables the systemd units of newly
# installed packages, and their OVN, Open vSwitch and FRR init scripts, unless a service of the same
# name was already configured.
set -euo pipefail
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

sandbox_packages=(ovn-central)
demo_packages=("${sandbox_packages[@]}" ovn-host openvswitch-switch iputils-ping ethtool curl)
packages=("${demo_packages[@]}" iproute2 tcpdump jq isc-dhcp-client keepalived bind9-dnsutils nftables)
# A test compiles a DNS client with musl. On Debian 13, musl-tools brings no assembler.
packages+=(musl-tools binutils)
# busybox-static works too, and conflicts with busybox.
command -v busybox >/dev/null || packages+=(busybox)
# Debian's Node.js would conflict with one from another source.
node_packages=()
command -v node >/dev/null || node_packages+=(nodejs)
command -v npm >/dev/null || node_packages+=(npm)
suites=(trixie sid)
if [ "${1:-}" = compat ] && [ $# -gt 1 ]; then suites=("$2"); fi
required_release=${3:-}
suite_packages=ovn-central,ovn-host,openvswitch-switch,iproute2,iputils-ping,ethtool
cache=${OVN_VPC_CACHE:-$HOME/.cache/ovn-vpc}
mode=${1:-}
case "$*" in
'' | compat | demo | dist | download | emulation | engine | full | hosts | kernel | lint | mmdebstrap | node | sandbox) ;;
'compat trixie' | 'compat sid' | 'compat experimental') ;;
'compat trixie '??.?? | 'compat sid '??.?? | 'compat experimental '??.??) ;;
*) echo "usage: $0 [compat|demo|dist|download|emulation|engine|full|hosts|kernel|lint|mmdebstrap|node|sandbox]" >&2; exit 1 ;;
esac
policy=/usr/sbin/policy-rc.d
host_images_script=${0%setup.sh}hosts-images.sh

is_debian() { command -v dpkg-query >/dev/null && command -v apt-get >/dev/null; }

# list_programs prints the programs for which the project needs the Debian package $1.
list_programs() {
	case $1 in
	ovn-central) echo ovn-northd ovn-nbctl ovn-sbctl ovn-trace ovsdb-server ovsdb-tool ovsdb-client ;;
	ovn-host) echo ovn-controller ;;
	openvswitch-switch) echo ovs-vswitchd ovs-vsctl ovs-ofctl ovs-appctl ;;
	iproute2) echo ip ;;
	iputils-ping) echo ping ;;
	isc-dhcp-client) echo dhclient ;;
	bind9-dnsutils) echo dig ;;
	musl-tools) echo musl-gcc ;;
	binutils) echo as ;;
	nftables) echo nft ;;
	frr) echo vtysh ;;
	prometheus) echo promtool ;;
	nodejs) echo node ;;
	docker.io) echo docker dockerd ;;
	ca-certificates | debian-archive-keyring | fonts-dejavu-core | qemu-user-static) ;;
	*) echo "$1" ;;
	esac
}

# name_fedora_package prints Fedora's name for the Debian package $1.
name_fedora_package() {
	case $1 in
	openvswitch-switch) echo openvswitch ;;
	iproute2) echo iproute ;;
	iputils-ping) echo iputils ;;
	isc-dhcp-client) echo dhcp-client ;;
	bind9-dnsutils) echo bind-utils ;;
	musl-tools) echo musl-gcc ;;
	prometheus | promtool) echo /usr/bin/promtool ;; # the package's name depends on the release
	docker.io) echo moby-engine ;;
	ansible-lint) echo python3-ansible-lint ;;
	*) echo "$1" ;;
	esac
}

# require_programs fails unless the programs of the Debian packages $@ are installed.
require_programs() {
	local package program known absent=() fedora_packages=()
	for package in "$@"; do
		known=${#absent[@]}
		for program in $(list_programs "$package"); do
			PATH=$PATH:/usr/sbin:/sbin command -v "$program" >/dev/null || absent+=("$program")
		done
		[ ${#absent[@]} = "$known" ] || fedora_packages+=("$(name_fedora_package "$package")")
	done
	[ ${#absent[@]} != 0 ] || return 0

	echo "setup: these programs are missing: ${absent[*]}" >&2
	echo "setup: automatic installation needs Debian; on Fedora, run: sudo dnf install ${fedora_packages[*]}" >&2
	return 1
}

# run_quietly runs a command, and shows its output only if it fails. Nobody would see a question,
# so the command gets no input.
run_quietly() {
	local log status=0
	log=$(mktemp -t ovn-vpc-setup.XXXXXX)
	"$@" </dev/null >"$log" 2>&1 || status=$?
	if [ $status = 0 ]; then
		rm "$log"
	else
		tail -n 30 "$log" >&2
		echo "setup: $1 failed; its whole output is in $log" >&2
	fi
	return $status
}

# is_unpacked succeeds if suite $1 was fully unpacked with the current package list.
is_unpacked() { [ "$(cat "$cache/$1/.complete" 2>/dev/null)" = "$suite_packages" ]; }

# require_release fails if the caller has named a release of OVN, and the unpacked suite $1 has another one.
require_release() {
	[ -n "$required_release" ] || return 0
	local found
	found=$(sed -nE '/^Package: ovn-common$/,/^$/s/^Version: ([0-9]+\.[0-9]+).*/\1/p' "$cache/$1/var/lib/dpkg/status")
	[ "$found" != "$required_release" ] || return 0

	echo "setup: Debian $1 in $cache/$1 has OVN $found, not $required_release" >&2
	echo "setup: if that copy is old, delete it; to use the release that it has, run make with OVN=$1" >&2
	return 1
}

# has_host_images succeeds if the current hosts-images.sh built the images of test/hosts.
has_host_images() { cmp -s "$host_images_script" "$cache/hosts/.complete"; }

# list_installed prints the names of the installed packages, sorted.
list_installed() { dpkg-query -W -f '${db:Status-Abbrev} ${Package}\n' | awk '$1 ~ /^.i/ {print $2}' | sort -u; }

# policy_marker identifies a policy-rc.d that this script wrote.
policy_marker='# ovn-vpc set-up: no service is started or stopped meanwhile'

# block_services keeps packages from starting or stopping services. invoke-rc.d(8) and
# deb-systemd-invoke(1p) consult policy-rc.d first.
block_services() {
	restore_policy
	if [ -e "$policy" ]; then
		mv "$policy" "$policy.ovn-vpc"
	fi
	printf '#!/bin/sh\n%s\nexit 101\n' "$policy_marker" >"$policy"
	chmod 755 "$policy"
}

# restore_policy undoes block_services.
restore_policy() {
	if [ -e "$policy.ovn-vpc" ]; then
		mv -f "$policy.ovn-vpc" "$policy"
	elif [ -e "$policy" ] && grep -qF "$policy_marker" "$policy"; then
		rm -f "$policy"
	fi
}

# Restore the policy after a killed run, even if there is nothing to install. If the lock is held,
# another run still needs its policy.
if [ "$(id -u)" = 0 ]; then
	mkdir -p /run/lock
	exec 9>/run/lock/ovn-vpc-setup
	if flock -n 9; then restore_policy; fi
fi

to_unpack=()
case $mode in
sandbox)
	packages=("${sandbox_packages[@]}")
	;;
demo)
	packages=("${demo_packages[@]}")
	;;
node)
	packages=("${node_packages[@]}")
	[ ${#packages[@]} != 0 ] || exit 0
	;;
dist)
	packages=(jq)
	;;
lint)
	packages=(ansible-lint)
	;;
mmdebstrap | emulation)
	packages=(mmdebstrap ca-certificates debian-archive-keyring)
	[ "$mode" != emulation ] || packages+=(arch-test qemu-user-static)
	;;
download)
	packages=(ca-certificates curl unzip zstd)
	;;
full)
	packages+=("${node_packages[@]}" frr nginx)
	# The soak test preloads this library. Without Debian, this script can look only for programs.
	if is_debian; then packages+=(libjemalloc2); fi
	command -v chromium >/dev/null || packages+=(chromium fonts-dejavu-core)
	# promtool tests the alert rules. It is part of the package prometheus until Debian 12.
	if ! command -v promtool >/dev/null; then
		if grep -qs '^12\.' /etc/debian_version; then packages+=(prometheus); else packages+=(promtool); fi
	fi
	;;
compat)
	packages+=(frr)
	if is_debian; then packages+=(libjemalloc2); fi
	for suite in "${suites[@]}"; do
		if is_unpacked "$suite"; then require_release "$suite"; else to_unpack+=("$suite"); fi
	done
	[ ${#to_unpack[@]} = 0 ] || packages+=(debootstrap debian-archive-keyring)
	;;
kernel)
	if ! is_debian || [ "$(dpkg --print-architecture)" != amd64 ]; then
		echo "setup: the kernel datapath tests need Debian on amd64" >&2
		exit 1
	fi
	packages+=(qemu-system-x86 cpio kmod)
	[ -d "$cache/kernel" ] || to_unpack+=(kernel)
	;;
hosts)
	if ! is_debian || [ "$(dpkg --print-architecture)" != amd64 ]; then
		echo "setup: the host tests need Debian on amd64" >&2
		exit 1
	fi
	packages=(systemd-container iproute2 curl ethtool openssh-client)
	if ! has_host_images; then
		packages+=(mmdebstrap apt-utils debian-archive-keyring e2fsprogs fdisk qemu-utils)
		to_unpack+=(hosts)
	fi
	;;
engine)
	# Never replace an existing Docker engine. The host needs no OVN, because the hypervisors run
	# in containers. debootstrap builds the base image if it cannot be pulled.
	packages=()
	if ! docker info >/dev/null 2>&1; then
		packages=(debootstrap debian-archive-keyring)
		command -v dockerd >/dev/null || packages+=(docker.io)
	fi
	command -v docker >/dev/null || packages+=(docker.io)
	docker compose version >/dev/null 2>&1 || command -v docker-compose >/dev/null || packages+=(docker-compose)
	[ ${#packages[@]} != 0 ] || exit 0
	;;
esac
missing=()
if is_debian; then
	mapfile -t missing < <(printf '%s\n' "${packages[@]}" | sort | comm -23 - <(list_installed))
else
	require_programs "${packages[@]}"
fi
[ ${#missing[@]} != 0 ] || [ ${#to_unpack[@]} != 0 ] || exit 0

if [ "$(id -u)" != 0 ]; then
	command -v sudo >/dev/null || {
		echo "setup: sudo not found; run \"$0${*:+ $*}\" as root to install:" "${missing[@]}" "${to_unpack[@]}" >&2
		exit 1
	}
	echo "setup: using sudo to install:" "${missing[@]}" "${to_unpack[@]}"
	exec sudo env OVN_VPC_CACHE="$cache" "$0" "$@"
fi
flock 9

# run_apt runs apt-get. It waits for up to ten minutes while another program holds one of apt's
# locks, as on a VM that has just booted. The option DPkg::Lock::Timeout is not enough, because
# "apt-get update" ignores it.
run_apt() {
	local deadline=$((SECONDS + 600)) output lock reported=
	until output=$(apt-get -q "$@" </dev/null 2>&1); do
		if ! lock=$(grep -m 1 '^E: Could not get lock' <<<"$output") || [ $SECONDS -ge $deadline ]; then
			echo "$output" >&2
			echo "setup: apt-get $1 failed" >&2
			return 1
		fi

		[ "$lock" = "$reported" ] || echo "setup: waiting for apt: ${lock#E: }"
		reported=$lock
		sleep 1
	done
}

# wait_for_dpkg returns when no other program installs packages. "apt-get check" needs dpkg's lock.
wait_for_dpkg() { run_apt check; }

install_args=(install --no-install-recommends --no-upgrade --no-remove -y)

# download_packages puts packages into apt's cache. It simulates their installation first, and fails
# if that would upgrade OVN or Open vSwitch.
download_packages() {
	local args=("${install_args[@]}" "$@") plan changed
	if ! plan=$(apt-get "${args[@]}" --simulate 2>&1); then
		run_apt update
		wait_for_dpkg # half-installed packages also make the simulation fail
		plan=$(apt-get "${args[@]}" --simulate 2>&1) || { echo "setup: $plan" >&2; return 1; }
	fi

	changed=$(awk '$1 == "Inst" && $3 ~ /^\[/ && $2 ~ /^(ovn|openvswitch|python3-openvswitch)/ {print $2}' <<<"$plan")
	if [ -n "$changed" ]; then
		echo "setup: installing $* would upgrade these packages and affect their services:" $changed >&2
		echo "setup: upgrade them manually, then run setup again" >&2
		return 1
	fi

	# A stale package index may refer to files that the mirror no longer has.
	run_apt "${args[@]}" --download-only || {
		echo "setup: updating the package index and trying again" >&2
		run_apt update
		run_apt "${args[@]}" --download-only
	}
}

# list_configured_units prints the systemd units that are enabled or locally defined. It also
# prints enabled init scripts, as NAME.service.
list_configured_units() {
	{
		find /etc/systemd/system \( -name '*.service' -o -name '*.socket' -o -name '*.timer' \) -printf '%f\n' || true
		find /etc/rc?.d -name 'S??*' -printf '%f.service\n' | cut -c 4- || true
	} 2>/dev/null | sort -u
}

# disable_new_services keeps newly installed services from starting at boot. $1 holds the packages
# that were installed before, and $2 the units to preserve. It works even if systemd is not
# running.
disable_new_services() {
	local new units scripts script
	mapfile -t new < <(comm -13 - <(list_installed) <<<"$1")
	[ ${#new[@]} != 0 ] || return 0
	mapfile -t units < <(dpkg-query -L "${new[@]}" | sed -nE 's#^(/usr)?/lib/systemd/system/([^@/]+\.(service|socket|timer))$#\2#p' |
		sort -u | comm -23 - <(echo "$2"))
	mapfile -t scripts < <(dpkg-query -L "${new[@]}" | sed -nE 's#^/etc/init\.d/((ovn|openvswitch|frr)[^/]*)$#\1.service#p' |
		sort -u | comm -23 - <(echo "$2"))
	if command -v systemctl >/dev/null && [ ${#units[@]} != 0 ]; then
		systemctl --root=/ --quiet disable "${units[@]}"
	fi
	for script in "${scripts[@]}"; do run_quietly update-rc.d "${script%.service}" disable; done
}

if [ ${#missing[@]} != 0 ]; then
	echo "setup: installing ${missing[*]}"
	download_packages "${missing[@]}"

	# Suppose that cloud-init is still installing nginx. Without this wait, nginx would count as one
	# of our new packages, and its service would be blocked and disabled.
	wait_for_dpkg
	before=$(list_installed)
	enabled=$(list_configured_units)
	# Clean up even if the installation fails or is interrupted.
	trap 'restore_policy; disable_new_services "$before" "$enabled"' EXIT
	trap 'exit 129' HUP
	trap 'exit 130' INT
	trap 'exit 143' TERM
	block_services
	run_apt "${install_args[@]}" "${missing[@]}"
	restore_policy
	disable_new_services "$before" "$enabled"
	trap - EXIT
fi

# list_mirrors prints the Debian mirrors to try: an empty line for debootstrap's default, and then
# the mirrors configured for apt.
list_mirrors() {
	echo
	is_debian || return 0
	apt-get indextargets --format '$(REPO_URI)' 'Identifier: Packages' 'Origin: Debian' 'Label: Debian' | sort -u
}

# bootstrap installs suite $1 into the empty directory $2, from mirror $3.
bootstrap() {
	local suite=$1 root=$2 mirror=$3

	# $mirror is unquoted so that an empty value adds no argument.
	debootstrap --variant=minbase --include="$suite_packages" "${suite/experimental/sid}" "$root" $mirror || return
	[ "$suite" = experimental ] || return 0

	# Experimental is not a complete distribution. Its packages are installed on top of sid.
	sed 's/ sid / experimental /' "$root/etc/apt/sources.list" >"$root/etc/apt/sources.list.d/experimental.list"

	# The root starts no services, and downloads with the host's settings, such as a proxy.
	printf '#!/bin/sh\nexit 101\n' >"$root$policy"
	chmod 755 "$root$policy"
	(umask 077 && apt-config dump Acquire::http Acquire::https Acquire::Check-Valid-Until >"$root/etc/apt/apt.conf")

	chroot "$root" apt-get update &&
		chroot "$root" apt-get install -y --no-install-recommends -t experimental ovn-central ovn-host
}

# unpack_suite creates a root file system for suite $1. It writes .complete last, so that an
# interrupted run is repeated.
unpack_suite() {
	local suite=$1 root=$cache/$1 mirror
	while read -r mirror; do
		rm -rf --one-file-system "$root"
		mkdir -p "$root"
		if run_quietly bootstrap "$suite" "$root" "$mirror"; then
			rm -rf "$root"/var/cache/apt/archives/*.deb "$root/etc/apt/apt.conf"
			echo "$suite_packages" >"$root/.complete"
			return
		fi
	done < <(list_mirrors)
	echo "setup: cannot unpack Debian $suite into $root; see $root/debootstrap/debootstrap.log" >&2
	return 1
}

# download_kernel fetches the current kernel and a static busybox into the
# working directory.
download_kernel() {
	local image
	image=$(apt-cache depends linux-image-amd64 | awk '$1 == "Depends:" && $2 ~ /^linux-image-/ {print $2}')
	[ -n "$image" ] && apt-get download -q -o APT::Sandbox::User=root "$image" busybox-static
}

# unpack_kernel extracts those packages. Installing them would change how the
# host boots.
unpack_kernel() (
	rm -rf "$cache/kernel.partial"
	mkdir -p "$cache/kernel.partial"
	cd "$cache/kernel.partial"
	download_kernel || {
		rm -f ./*.deb
		run_apt update
		download_kernel
	}
	for deb in *.deb; do dpkg-deb -x "$deb" .; done
	rm ./*.deb
	# Debian 13 ships these directories under /usr.
	for dir in bin lib; do [ -e $dir ] || ln -s usr/$dir $dir; done
	PATH=$PATH:/usr/sbin depmod -b . "$(ls lib/modules)"
	mv -T "$PWD" ../kernel
)

if [ "$mode" = kernel ]; then
	[ -d "$cache/kernel" ] || unpack_kernel
	exit
fi

# build_host_images writes .complete last, so that an interrupted run is repeated.
build_host_images() {
	local mirror
	echo "setup: building a Debian host and a guest in $cache/hosts (several minutes, first run only)"
	while read -r mirror; do
		rm -rf --one-file-system "$cache/hosts"
		mkdir -p "$cache/hosts"
		if "$host_images_script" "$cache/hosts" "$mirror" >"$cache/hosts.log" 2>&1; then
			cp "$host_images_script" "$cache/hosts/.complete"
			return
		fi
	done < <(list_mirrors)
	echo "setup: cannot build the images; see $cache/hosts.log" >&2
	return 1
}

if [ "$mode" = hosts ]; then
	has_host_images || build_host_images
	exit
fi

for suite in "${to_unpack[@]}"; do
	echo "setup: unpacking Debian $suite with OVN into $cache/$suite (several minutes, first run only)"
	unpack_suite "$suite"
	require_release "$suite"
done
