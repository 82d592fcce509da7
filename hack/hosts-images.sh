#!/bin/bash
# Builds the images of test/hosts from the Debian mirror $2 into the directory $1. Run it with "hack/setup.sh hosts".
#
#   root/            a minimal Debian 13 host. Its package mirror is the directory /srv/mirror, with the packages of the guides.
#   debian.qcow2     a bootable guest with cloud-init, like Debian's "generic" cloud image
#   vmlinuz, initrd  the guest's kernel, for VMs that boot without GRUB
set -euo pipefail
dir=$1
mirror=${2:-http://deb.debian.org/debian}

host_packages=systemd-sysv,dbus,ifupdown,iproute2,iputils-ping,procps,curl,openssh-client,openssh-server,sudo,dnsmasq-base
mirrored_packages='ansible-core python3-apt openssl nftables ethtool logrotate ovn-central ovn-host openvswitch-switch uuid-runtime'
mirrored_packages+=' libjemalloc2 libvirt-daemon-system libvirt-clients qemu-system-x86 qemu-utils virt-install xorriso podman busybox-static'
guest_packages=systemd-sysv,udev,dbus,iproute2,iputils-ping,openssh-server,cloud-init,netplan.io,e2fsprogs,linux-sysctl-defaults
guest_packages+=,systemd-resolved,linux-image-amd64,tiny-initramfs,grub-pc-bin

# bootstrap runs mmdebstrap with the given options, and creates the root file system $1.
bootstrap() {
	mmdebstrap --variant=apt --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' "${@:2}" trixie "$1" "$mirror" </dev/null
	# Each machine gets its own identity when it boots.
	: >"$1/etc/machine-id"
	rm -f "$1/etc/hostname" "$1/etc/resolv.conf"
	: >"$1/etc/resolv.conf"
}

build_host() {
	local root=$dir/root
	bootstrap "$root" --include="$host_packages" --skip=cleanup/apt \
		--aptopt='APT::Install-Recommends false' --aptopt='APT::Get::Assume-Yes true' \
		--customize-hook="chroot \"\$1\" sh -c 'apt-get clean && apt-get install --download-only $mirrored_packages'"
	mkdir "$root/srv/mirror"
	mv "$root"/var/cache/apt/archives/*.deb "$root/srv/mirror"
	(cd "$root/srv/mirror" && apt-ftparchive packages . >Packages)
	echo 'deb [trusted=yes] file:/srv/mirror ./' >"$root/etc/apt/sources.list"
	rm -r "$root"/var/lib/apt/lists/*
}

# build_guest needs no loop device: mke2fs fills the partition, and GRUB fits into the space before it.
build_guest() {
	local root=$dir/guest disk=$dir/guest.raw
	bootstrap "$root" --include="$guest_packages"
	rm "$root"/etc/ssh/ssh_host_*
	ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
	echo '/dev/vda1 / ext4 defaults 0 0' >"$root/etc/fstab"
	# An emulated CPU needs long for an RSA key.
	echo 'ssh_genkeytypes: [ed25519]' >"$root/etc/cloud/cloud.cfg.d/90-host-keys.cfg"
	# cloud-init looks for its CD-ROM only once, so the drivers must be loaded before udev starts.
	chroot "$root" sh -c 'mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk,ext4,ahci,sr_mod "$(ls /lib/modules)"'
	cp -L "$root/vmlinuz" "$root/boot/initrd" "$dir"
	# The hosts use the userspace datapath, which needs checksums that the guest has computed.
	cat >"$root/boot/grub.cfg" <<-END
		linux /vmlinuz root=/dev/vda1 rw quiet console=ttyS0 mitigations=off virtio_net.csum=0
		initrd /boot/initrd
		boot
	END
	chroot "$root" grub-mkimage -O i386-pc -o /boot/core.img -p '(hd0,msdos1)/boot' biosdisk part_msdos ext2 normal linux

	truncate -s 2G "$disk"
	dd if="$root/usr/lib/grub/i386-pc/boot.img" of="$disk" conv=notrunc status=none
	echo 'start=2048, bootable' | sfdisk --quiet --label dos "$disk"
	dd if="$root/boot/core.img" of="$disk" seek=1 conv=notrunc status=none
	mke2fs -q -t ext4 -E offset=1048576 -d "$root" "$disk" 2047M
	qemu-img convert -f raw -O qcow2 "$disk" "$dir/debian.qcow2"
	rm -rf --one-file-system "$root" "$disk"
}

build_host
build_guest
