package lab

import "fmt"

// UDP destination ports of the tunnel protocols.
const (
	portVXLAN  = 4789 // RFC 7348, section 8
	portGeneve = 6081 // RFC 8926, section 3.3
)

// encapPort returns the UDP port of a tunnel type.
func encapPort(encap string) (uint16, error) {
	switch encap {
	case "vxlan":
		return portVXLAN, nil
	case "geneve":
		return portGeneve, nil
	}
	return 0, fmt.Errorf("invalid encapsulation %q: must be vxlan or geneve", encap)
}

// UnderlayCounter counts tunnel packets on a hypervisor's underlay interface.
type UnderlayCounter struct{ capture *Capture }

// CountUnderlay starts counting the tunnel packets whose inner frame satisfies match. A nil match
// counts all tunnel packets.
func (h *Hypervisor) CountUnderlay(match func(inner []byte) bool) (*UnderlayCounter, error) {
	port, err := encapPort(h.lab.options.Encap)
	if err != nil {
		return nil, err
	}
	capture, err := h.ns.startCapture(h.port, func(f Frame) bool {
		inner, ok := extractInnerFrame(f.Data, port)
		return ok && (match == nil || match(inner))
	})
	if err != nil {
		return nil, fmt.Errorf("count underlay packets on %s: %w", h.Name, err)
	}
	return &UnderlayCounter{capture}, nil
}

// Stop stops counting and returns the number of packets that the hypervisor received and sent.
func (u *UnderlayCounter) Stop() (in, out int, err error) {
	frames, err := u.capture.Stop()
	for _, f := range frames {
		if f.Outgoing {
			out++
		} else {
			in++
		}
	}
	return in, out, err
}

// extractInnerFrame returns the encapsulated frame, or false if frame is not a tunnel packet for
// the given UDP port.
func extractInnerFrame(frame []byte, port uint16) ([]byte, bool) {
	outer, err := ParsePacket(frame)
	if err != nil || outer.Proto != ProtoUDP || outer.IsFragment() {
		return nil, false
	}
	const tunnelLen = 8
	if _, dst := outer.Ports(); dst != port || len(outer.Payload) < udpLen+tunnelLen {
		return nil, false
	}
	header := outer.Payload[udpLen:]
	length := tunnelLen
	if port == portGeneve {
		length += int(header[0]&0x3f) * 4 // options (RFC 8926, section 3.4)
	}
	if len(header) < length {
		return nil, false
	}
	return header[length:], true
}
