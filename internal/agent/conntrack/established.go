package conntrack

import (
	"context"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// ReadEstablishedTCP visits the TCP connections on which both ends have sent, and that neither end has begun to close.
// It omits the same entries as Table.Read. The arguments are those of Open.
func ReadEstablishedTCP(ctx context.Context, datapathType string, scanVSwitchd ScanFunc, visit func(Entry)) error {
	if isKernelDatapath(datapathType) {
		return dumpKernelTable(ctx, func(message []byte) {
			if entry, isEstablished := decodeEstablishedTCP(message); isEstablished {
				visit(entry)
			}
		})
	}

	ctx, cancel := context.WithTimeout(ctx, dumpTimeout)
	defer cancel()
	table := newUserspaceTable(datapathType, scanVSwitchd)
	if err := table.checkSize(ctx); err != nil {
		return err
	}
	return table.dump(ctx, func(line dumpLine) {
		if line.protocol == unix.IPPROTO_TCP && line.tcp.clientState == "ESTABLISHED" && line.tcp.serverState == "ESTABLISHED" {
			visit(newEntry(line.zone, line.protocol, line.original, line.reply, api.ConnectionEstablished))
		}
	})
}

// decodeEstablishedTCP is like decodeMessage, but returns false for each entry that ReadEstablishedTCP omits.
func decodeEstablishedTCP(message []byte) (Entry, bool) {
	entry, isWanted := decodeMessage(message)
	if !isWanted || entry.Protocol != unix.IPPROTO_TCP || entry.State != api.ConnectionEstablished {
		return Entry{}, false
	}

	info := attribute(message[nl.SizeofNfgenmsg:]).find(nl.CTA_PROTOINFO).find(nl.CTA_PROTOINFO_TCP)
	return entry, info.find(nl.CTA_PROTOINFO_TCP_STATE).number() == nl.TCP_CONNTRACK_ESTABLISHED
}
