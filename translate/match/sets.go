package match

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Sets holds the content of address sets and port groups, by name without "$" or "@".
type Sets struct {
	// Addresses has a key for every address set. MACs has the Ethernet addresses of those sets.
	Addresses map[string][]netip.Prefix
	MACs      map[string][][6]byte
	Ports     map[string]map[string]bool
}

// Eval is like the function [Eval], but looks up references in s. It returns an error if e refers
// to a name that s lacks, because OVN then rejects the whole expression. It also returns an
// error if the result depends on a [ChassisResident].
func (s *Sets) Eval(e Expr, p Packet) (bool, error) {
	if err := s.checkReferences(e); err != nil {
		return false, err
	}
	if !e.evalPacket(&p, s) {
		return false, nil
	}

	// The packet matches if every test of the chassis is true. It must also match if they are all false.
	p.failsChassisTests = true
	if !e.evalPacket(&p, s) {
		return false, fmt.Errorf("the result depends on %s", residentFunction)
	}
	return true, nil
}

func (s *Sets) checkReferences(e Expr) error {
	switch e := e.(type) {
	case logicalExpr:
		for _, operand := range e.operands {
			if err := s.checkReferences(operand); err != nil {
				return err
			}
		}
	case compareExpr:
		for _, c := range e.values {
			if c.reference != "" && !s.isDefined(c.reference) {
				return fmt.Errorf("unknown address set or port group %s", c.reference)
			}
		}
	}
	return nil
}

func (s *Sets) isDefined(reference string) (found bool) {
	if name := reference[1:]; reference[0] == '@' {
		_, found = s.Ports[name]
	} else {
		_, found = s.Addresses[name]
	}
	return found
}

// matchesPort reports whether c names a port, or a group with that port.
func (c constant) matchesPort(name string, sets *Sets) bool {
	if c.reference == "" {
		return c.name == name
	}
	return sets.Ports[c.reference[1:]][name]
}

// matchesValue reports whether c covers the value of a field with the given width.
func (c constant) matchesValue(v uint128, bits int, sets *Sets) bool {
	if c.reference == "" {
		return v.and(c.mask) == c.value
	}
	if bits == macBits {
		return slices.ContainsFunc(sets.MACs[c.reference[1:]], func(mac [6]byte) bool { return fromBytes(mac[:]) == v })
	}
	addr := v.toAddr(bits)
	return iputil.ContainsAddr(sets.Addresses[c.reference[1:]], addr)
}
