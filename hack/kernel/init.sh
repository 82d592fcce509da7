#!/bin/busybox sh
# The init process of the VM that run.sh starts. If it fails, the kernel panics and qemu exits.
set -eu
/bin/busybox --install -s /bin
. /settings
for module in $(cat /modules/order); do insmod "/modules/$module"; done

# The new root is the host's, with all writes kept in memory.
mkdir /host /memory /new
mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 host /host
mount -t tmpfs tmpfs /memory
mkdir /memory/upper /memory/work
mount -t overlay -o lowerdir=/host,upperdir=/memory/upper,workdir=/memory/work overlay /new
mount -t proc proc /new/proc
mount -t sysfs sysfs /new/sys
mount -t devtmpfs devtmpfs /new/dev
mount -t tmpfs tmpfs /new/run

# Bind these directories before /tmp is covered: any of them may be inside it.
mkdir -p /new/lib/modules /new/run/source /new/run/ovn-root
mount --bind "/host$kernel/lib/modules" /new/lib/modules
mount --bind "/new$source" /new/run/source
if [ "$ovn_root" != / ]; then
	mount --bind "/new$ovn_root" /new/run/ovn-root
	export OVN_VPC_TEST_ROOT=/run/ovn-root
fi
mount -t tmpfs tmpfs /new/tmp
cp /wire.test /ovn-vpc /bin/busybox /new/run/
export OVN_VPC_TEST_PROGRAM=/run/ovn-vpc
ip link set lo up
stty -onlcr

# Give packet processing priority over the tests; see prioritizeUpcalls in test/wire.
# Real-time throttling stays on, so a daemon that spins cannot hang the machine.
chroot /new chrt --fifo --pid 2 "$(grep -ls ksoftirqd /new/proc/[0-9]*/comm | cut -d / -f 4)"

# Open vSwitch 3.1 counts no CPUs in the first 10 seconds after boot. If it
# starts that early, it never handles an upcall.
until [ "$(cut -d . -f 1 /new/proc/uptime)" -ge 10 ]; do sleep 1; done

export OVN_VPC_TEST_DATAPATH=kernel PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root GOGC=400 pattern
exec switch_root /new /bin/sh -c '
	modprobe -C /dev/null -a openvswitch vport-vxlan vport-geneve nf_conntrack_netlink veth macvlan &&
		cd /run/source/test/wire &&
		/run/wire.test -test.v -test.run "$pattern"
	echo "test-kernel: exit status $?"
	/run/busybox stty onlcr # waits until the console has sent all output
	/run/busybox poweroff -f'
