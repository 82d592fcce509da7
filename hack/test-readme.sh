#!/bin/bash
# Runs the README's commands, "make demo" and "make test", as a new user would. `make test-readme` calls it, as root.
#
#   hack/test-readme.sh SUITE
#
# The commands run in a minimal Debian of that suite, as a user with sudo. That system has only git, make, sudo, Go and a
# copy of this working tree. It is a directory in ${OVN_VPC_CACHE:-$HOME/.cache/ovn-vpc}, and is deleted at the end.
set -euo pipefail
cd "$(dirname "$0")/.."

suite=$1
cache=${OVN_VPC_CACHE:-$HOME/.cache/ovn-vpc}
user=reader
# Debian never assigns this ID. A user of the machine with the same ID could take over our processes, and use their sudo rule.
user_id=65530
unset TMPDIR # the new system lacks that directory

# install_debian creates the system in $root. It downloads with the machine's settings, such as a proxy and its certificates.
install_debian() {
	apt-config dump Acquire::http Acquire::https Acquire::Check-Valid-Until >"$dir/apt.conf"
	mmdebstrap --quiet --variant=minbase --include=git,make,sudo,ca-certificates \
		--aptopt="$dir/apt.conf" --dpkgopt=force-unsafe-io "$suite" "$root" </dev/null

	cp /etc/hosts "$root/etc/"
	cp -rL /usr/local/share/ca-certificates "$root/usr/local/share/"
	chroot "$root" update-ca-certificates >/dev/null
	cp -rL "$(go env GOROOT)" "$root/usr/local/go"
}

add_user() {
	local home=$root/home/$user
	chroot "$root" useradd --create-home --key UID_MAX=$user_id --uid $user_id $user
	echo "$user ALL=(ALL) NOPASSWD: ALL" >"$root/etc/sudoers.d/$user"

	# The copy includes the changes that are not committed yet.
	mkdir "$home/ovn-vpc" "$home/.cache"
	git ls-files -z --cached --others --exclude-standard | tar -c --null --files-from=- --ignore-failed-read | tar -x -C "$home/ovn-vpc"
	git init --quiet --initial-branch=main "$home/ovn-vpc"

	# Without Go's build cache, the commands would compile for minutes.
	local go_cache
	go_cache=$(go env GOCACHE)
	[ ! -d "$go_cache" ] || cp -r "$go_cache" "$home/.cache/go-build"
	chroot "$root" chown -R $user: /home/$user
}

# run_commands needs a mount namespace of its own. It uses pivot_root(8), because tests that enter a mount namespace would leave a chroot.
run_commands() {
	mount --bind "$root" "$root"
	mount -t proc proc "$root/proc"
	mount -t tmpfs -o mode=755 tmpfs "$root/run"
	mount --rbind /dev "$root/dev"
	mount --rbind /sys "$root/sys"

	# The user gets Debian's PATH, which has no sbin, and none of the settings of the tests.
	local name target
	local variables=("HOME=/home/$user" "USER=$user" LANG=C.UTF-8 PATH=/usr/local/go/bin:/usr/local/bin:/usr/bin:/bin
		GOTOOLCHAIN=local "GOPROXY=$(go env GOPROXY)" "GOSUMDB=$(go env GOSUMDB)")
	for name in http_proxy https_proxy no_proxy; do
		[ -z "${!name:-}" ] || variables+=("$name=${!name}")
	done

	cd "$root"
	pivot_root . mnt
	hash -r # forget the paths of the machine's programs
	umount --lazy /mnt
	cd "/home/$user/ovn-vpc"

	for target in demo test; do
		echo "== make $target on Debian $suite, as a user with sudo"
		setpriv --reuid $user --regid $user --init-groups env -i "${variables[@]}" make "$target"
	done
}

mkdir -p "$cache"
dir=$(mktemp -d "$cache/readme.XXXXXX")
root=$dir/root
trap 'rm -rf --one-file-system "$dir"' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# The mounts and all processes end with these namespaces, also after a failure.
echo "== Install a minimal Debian $suite in $root"
export suite user user_id dir root
export -f install_debian add_user run_commands
unshare --mount --pid --fork --kill-child --mount-proc bash -euo pipefail -c 'install_debian; add_user; run_commands'
