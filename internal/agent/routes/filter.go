package routes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The packets of guests enter the host's network stack through the port PortName. The host must forward them, but
// guests must not reach its own services, such as SSH. An nftables table, the filter, ensures that.
// Service.checkHost restores the filter if it is missing.

// FilterTable is the name of the nftables table that protects the host. Its family is inet.
const FilterTable = "ovn-vpc"

const (
	neighborSolicitation = 135 // the ICMPv6 type (RFC 4861, 4.3)
	hopLimitOffset       = 7   // in the IPv6 header
	replyDirection       = 1   // IP_CT_DIR_REPLY
)

var errNoFilter = errors.New("cannot load the nftables table that protects the host")

// filterChain is a chain of the prerouting hook.
type filterChain struct {
	name     string
	priority *nftables.ChainPriority
	rules    [][]expr.Any
}

func newFilterTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: FilterTable}
}

// listFilterChains returns the filter. In the syntax of nft(8), it is:
//
//	chain untracked {
//		type filter hook prerouting priority raw
//		iifname "vpcr-0" fib daddr type unicast notrack
//		fib daddr oifname "vpcr-0" notrack
//	}
//	chain host {
//		type filter hook prerouting priority mangle
//		iifname "vpcr-0" icmpv6 type nd-neighbor-solicit ip6 hoplimit 255 accept
//		iifname "vpcr-0" ct state established,related ct direction reply accept
//		iifname "vpcr-0" fib daddr type != unicast drop
//	}
//
// The first chain keeps forwarded packets out of the host's connection tracking table. The second drops new
// connections to any address of the host. It runs before destination NAT, which would hide such an address.
func listFilterChains() []filterChain {
	compare := func(load expr.Any, op expr.CmpOp, value ...byte) []expr.Any {
		return []expr.Any{load, &expr.Cmp{Op: op, Register: 1, Data: value}}
	}

	name := append([]byte(PortName), make([]byte, unix.IFNAMSIZ-len(PortName))...)
	fromPort := compare(&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, expr.CmpOpEq, name...)
	toPort := compare(&expr.Fib{FlagDADDR: true, ResultOIFNAME: true, Register: 1}, expr.CmpOpEq, name...)

	addressType := &expr.Fib{FlagDADDR: true, ResultADDRTYPE: true, Register: 1}
	unicast := binary.NativeEndian.AppendUint32(nil, unix.RTN_UNICAST)
	toOthers := compare(addressType, expr.CmpOpEq, unicast...)
	toHost := compare(addressType, expr.CmpOpNeq, unicast...)

	// A router has decremented the hop limit of every packet that a guest has sent.
	isSolicitation := slices.Concat(
		compare(&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, expr.CmpOpEq, unix.NFPROTO_IPV6),
		compare(&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, expr.CmpOpEq, unix.IPPROTO_ICMPV6),
		compare(&expr.Payload{Base: expr.PayloadBaseTransportHeader, Len: 1, DestRegister: 1}, expr.CmpOpEq, neighborSolicitation),
		compare(&expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: hopLimitOffset, Len: 1, DestRegister: 1}, expr.CmpOpEq, 255),
	)

	none := make([]byte, 4)
	states := binary.NativeEndian.AppendUint32(nil, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)
	isReply := slices.Concat(
		[]expr.Any{&expr.Ct{Key: expr.CtKeySTATE, Register: 1}},
		compare(&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: states, Xor: none}, expr.CmpOpNeq, none...),
		// A guest may have opened a connection while the table was missing.
		compare(&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}, expr.CmpOpEq, replyDirection),
	)

	notrack := []expr.Any{&expr.Notrack{}}
	accept := []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	return []filterChain{
		{"untracked", nftables.ChainPriorityRaw, [][]expr.Any{
			slices.Concat(fromPort, toOthers, notrack),
			slices.Concat(toPort, notrack),
		}},
		{"host", nftables.ChainPriorityMangle, [][]expr.Any{
			slices.Concat(fromPort, isSolicitation, accept),
			slices.Concat(fromPort, isReply, accept),
			slices.Concat(fromPort, toHost, drop),
		}},
	}
}

// HasFilter reports whether the kernel has the table that protects the host, with the right number of rules.
func HasFilter() (bool, error) {
	conn := &nftables.Conn{}
	for _, chain := range listFilterChains() {
		// The kernel lists no rules if the table or the chain is missing.
		rules, err := conn.GetRules(newFilterTable(), &nftables.Chain{Name: chain.name})
		if err != nil || len(rules) != len(chain.rules) {
			return false, err
		}
	}
	return true, nil
}

// ensureFilter loads the filter unless it is in place. If that fails, it sets the port down and returns errNoFilter.
func (s *Service) ensureFilter() error {
	// Replace the table of an earlier run once, because it may be from another version of the agent.
	if isPresent, _ := HasFilter(); isPresent && s.isFilterLoaded { // loadFilter reports an error too
		return nil
	}

	if err := loadFilter(); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", errNoFilter, err), setPortDown())
	}
	s.isFilterLoaded = true
	s.opts.Log.Info("loaded the nftables table that protects the host", "table", FilterTable)
	return nil
}

// loadFilter replaces the table in one transaction.
func loadFilter() error {
	conn := &nftables.Conn{}
	conn.DelTable(conn.AddTable(newFilterTable())) // the deletion needs an existing table

	table := conn.AddTable(newFilterTable())
	for _, c := range listFilterChains() {
		chain := conn.AddChain(&nftables.Chain{
			Table: table, Name: c.name, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: c.priority,
		})
		for _, rule := range c.rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
		}
	}
	return conn.Flush()
}

// deleteFilter sets the port down, and then deletes the table if it exists.
func (s *Service) deleteFilter() error {
	if err := setPortDown(); err != nil {
		return fmt.Errorf("setting port %s down: %w", PortName, err)
	}

	conn := &nftables.Conn{}
	conn.DelTable(conn.AddTable(newFilterTable()))
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("deleting the nftables table: %w", err)
	}
	s.isFilterLoaded = false
	return nil
}
