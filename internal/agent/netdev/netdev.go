// Package netdev configures network interfaces in the network namespace of the calling thread.
package netdev

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Sysctl is a kernel parameter. The path is relative to /proc/sys.
type Sysctl struct{ Path, Value string }

// WriteSysctls sets kernel parameters in the current network namespace, in order.
func WriteSysctls(values ...Sysctl) error {
	var errs []error
	for _, v := range values {
		err := os.WriteFile(filepath.Join("/proc/sys", v.Path), []byte(v.Value), 0o644)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a kernel without IPv6
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// SetUpIsolated sets an interface up, but only after it is isolated from the host's network stack.
// Call it periodically, because changing some host-wide parameters, such as ip_forward, also changes
// those of every interface.
func SetUpIsolated(name string) (*net.Interface, error) {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return nil, err
	}
	if err := isolate(name); err != nil {
		return nil, errors.Join(err, netlink.LinkSetDown(link))
	}

	attrs := link.Attrs()
	if attrs.Flags&net.FlagUp == 0 {
		if err := netlink.LinkSetUp(link); err != nil {
			return nil, fmt.Errorf("setting the link up: %w", err)
		}
	}
	return &net.Interface{Index: attrs.Index, Name: name, HardwareAddr: attrs.HardwareAddr}, nil
}

// isolate keeps other hosts from reaching the hypervisor through an interface (Linux, networking/ip-sysctl).
func isolate(name string) error {
	for _, parameter := range []struct{ family, name, value string }{
		{"ipv4", "rp_filter", "1"},  // drops every IPv4 source, because the interface has no address
		{"ipv4", "arp_ignore", "8"}, // no answers for the addresses of other interfaces
		{"ipv4", "forwarding", "0"},
		{"ipv6", "disable_ipv6", "1"},
	} {
		path := filepath.Join("/proc/sys/net", parameter.family, "conf", name, parameter.name)
		value, err := os.ReadFile(path)
		if parameter.family == "ipv6" && errors.Is(err, fs.ErrNotExist) {
			continue // a kernel without IPv6
		}

		if err == nil && strings.TrimSpace(string(value)) != parameter.value {
			err = os.WriteFile(path, []byte(parameter.value), 0o644)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// IgnoreRA is the value of accept_ra that ignores router advertisements (Linux, networking/ip-sysctl).
const IgnoreRA = "0"

// ConfigureIPv6 enables IPv6 on an interface, without router advertisements. Duplicate address
// detection is disabled, because it delays addresses and OVN already prevents duplicates.
func ConfigureIPv6(name string) error {
	dir := "net/ipv6/conf/" + name
	return WriteSysctls(
		Sysctl{dir + "/disable_ipv6", "0"},
		Sysctl{dir + "/accept_ra", IgnoreRA},
		Sysctl{dir + "/addr_gen_mode", "0"},
		Sysctl{dir + "/accept_dad", "0"},
	)
}

// DisableChecksumOffload does the equivalent of "ethtool -K NAME tx off" in the current network
// namespace. The userspace datapath forwards frames as they are and does not fill in offloaded
// checksums.
func DisableChecksumOffload(name string) error {
	// These mirror struct ethtool_value and struct ifreq of the kernel.
	type ethtoolValue struct{ command, data uint32 }
	type ifreq struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [24 - unsafe.Sizeof(uintptr(0))]byte
	}
	off := ethtoolValue{command: unix.ETHTOOL_STXCSUM}
	req := ifreq{data: unsafe.Pointer(&off)}
	copy(req.name[:unix.IFNAMSIZ-1], name)

	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("disabling checksum offload on %s: %w", name, err)
	}

	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&req)))
	runtime.KeepAlive(&off)
	err = unix.Close(fd)
	if errno != 0 {
		err = errno
	}

	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("disabling checksum offload on %s: %w", name, err)
	}
	return nil
}

// ToIPNet converts a prefix for package netlink. It keeps the host bits.
func ToIPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
