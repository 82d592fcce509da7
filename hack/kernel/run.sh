#!/bin/bash
# Runs the wire tests on Open vSwitch's kernel datapath.
#
#   hack/kernel/run.sh MINUTES TEST...
#
# MINUTES is the deadline. Each TEST is a regular expression for the whole name of a test or subtest,
# such as TestWire/NoBypass.*, and must match at least one.
# The tests run in an emulated machine with Debian's kernel and no network
# device. It sees the host's files read-only, so it uses the host's OVN, or the
# one in OVN_VPC_TEST_ROOT.
set -euo pipefail
minutes=${1:?usage: $0 MINUTES TEST...}
tests=("${@:2}")
cd -P "$(dirname "$0")/../.."
PATH=$PATH:/usr/sbin:/sbin

fail() {
	echo "test-kernel: $*" >&2
	exit 1
}

pattern=
for test in "${tests[@]}"; do pattern+="${pattern:+|}^${test//\//\$/^}\$"; done

kernel=$(realpath "${OVN_VPC_CACHE:-$HOME/.cache/ovn-vpc}/kernel")
release=$(ls "$kernel/lib/modules")
ovn_root=$(realpath -e "${OVN_VPC_TEST_ROOT:-/}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The initramfs holds the modules that mount the host's files. The kernel loads
# all others from there on demand.
initramfs=$work/initramfs
mkdir -p "$initramfs"/{bin,modules}
cp "$kernel/bin/busybox" "$initramfs/bin/"
cp hack/kernel/init.sh "$initramfs/init"
modprobe -C /dev/null -d "$kernel" -S "$release" --show-depends -a virtio_pci 9pnet_virtio 9p overlay |
	awk '$1 == "insmod" && !seen[$0]++ {sub(/^insmod /, ""); print}' |
	while read -r module; do
		cp "$module" "$initramfs/modules/"
		basename "$module"
	done >"$initramfs/modules/order"
go test -vet=off -c -o "$initramfs/wire.test" ./test/wire
go build -o "$initramfs/ovn-vpc" ./cmd/ovn-vpc # for the tests that run agents and servers
cat >"$initramfs/settings" <<END
kernel=${kernel@Q}
source=${PWD@Q}
ovn_root=${ovn_root@Q}
pattern=${pattern@Q}
export OVN_VPC_TEST_FULL=1 OVN_VPC_TEST_SEED=${OVN_VPC_TEST_SEED:-} OVN_VPC_TEST_LONG=${OVN_VPC_TEST_LONG:-}
export OVN_VPC_TEST_SLOWDOWN=${OVN_VPC_TEST_SLOWDOWN:-2}
END
(cd "$initramfs" && find . | cpio --quiet -o -H newc) >"$work/initrd"

# The tests rely on a single CPU to keep packets in order. With -icount, the
# VM's clock counts instructions, so a slow or busy host causes no timeouts in it.
# norandmaps lets qemu reuse translated code between processes.
cmdline='console=ttyS0 quiet panic=-1 mitigations=off norandmaps no_timer_check'
cmdline+=' cryptomgr.notests rcupdate.rcu_expedited=1 init_on_alloc=0'
echo "test-kernel: booting Linux $release"
timeout --foreground --kill-after 10 "${minutes}m" qemu-system-x86_64 \
	-accel tcg -icount shift=2 -smp 1 -m 2048 -nodefaults -nic none -display none -serial stdio -no-reboot \
	-kernel "$kernel/boot/vmlinuz-$release" -initrd "$work/initrd" \
	-append "$cmdline" \
	-virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
	</dev/null | tee "$work/console" || fail "qemu failed or exceeded the deadline of $minutes minutes"

grep -q '^test-kernel: exit status 0' "$work/console" || fail "FAIL"
for test in "${tests[@]}"; do
	grep -qE -e "--- PASS: ($test) " "$work/console" || fail "no test that has run matches $test"
done
grep -q 'datapath system@ovs-system' "$work/console" || fail "no test confirmed the kernel datapath"
echo "test-kernel: PASS on Linux $release in $SECONDS s"
