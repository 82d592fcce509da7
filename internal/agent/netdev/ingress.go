package netdev

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The identity of the filter that DropIngress adds. Its priority is the highest.
const (
	dropFilterPriority = 1
	dropFilterHandle   = 1
)

// DropIngress makes the kernel drop every frame that an interface receives. Only packet sockets for
// ETH_P_ALL still get the frames. It is idempotent, and equivalent to:
//
//	tc qdisc add dev NAME clsact
//	tc filter add dev NAME ingress pref 1 handle 1 bpf direct-action bytecode '1,6 0 0 2'
//
// Do not use it on a veth of a bridge, because the kernel datapath would get no frames either.
func DropIngress(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}

	filters, err := netlink.FilterList(link, netlink.HANDLE_MIN_INGRESS)
	if err != nil {
		return fmt.Errorf("listing the ingress filters: %w", err)
	}
	if slices.ContainsFunc(filters, isDropFilter) {
		return nil
	}

	// Open vSwitch deletes a qdisc of the type ingress when it configures a port, but not clsact.
	index := link.Attrs().Index
	err = netlink.QdiscAdd(&netlink.Clsact{
		QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT},
	})
	if err == nil || errors.Is(err, unix.EEXIST) {
		err = addDropFilter(index)
	}
	if err != nil {
		return fmt.Errorf("adding an ingress filter, which needs the kernel modules sch_ingress and cls_bpf: %w", err)
	}
	return nil
}

func isDropFilter(filter netlink.Filter) bool {
	return filter.Type() == "bpf" && filter.Attrs().Priority == dropFilterPriority && filter.Attrs().Handle == dropFilterHandle
}

// addDropFilter builds the request itself, because netlink.BpfFilter supports only eBPF. A classic
// program needs neither CAP_BPF nor the system call bpf.
func addDropFilter(linkIndex int) error {
	program, err := binary.Append(nil, binary.NativeEndian, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: uint32(netlink.TC_ACT_SHOT)})
	if err != nil {
		return err
	}

	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(1))
	options.AddRtAttr(nl.TCA_BPF_OPS, program)
	options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))

	request := nl.NewNetlinkRequest(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE|unix.NLM_F_ACK)
	request.AddData(&nl.TcMsg{
		Family:  nl.FAMILY_ALL,
		Ifindex: int32(linkIndex),
		Handle:  dropFilterHandle,
		Parent:  netlink.HANDLE_MIN_INGRESS,
		Info:    netlink.MakeHandle(dropFilterPriority, nl.Swap16(unix.ETH_P_ALL)),
	})
	request.AddData(nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("bpf")))
	request.AddData(options)
	_, err = request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}
