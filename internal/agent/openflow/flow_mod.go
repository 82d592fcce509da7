package openflow

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
)

// The constants of flow modifications (OpenFlow 1.5.1, 7.3.4.2 and 7.2.6).
const (
	commandAdd              = 0
	commandDelete           = 3
	noBuffer                = 0xffffffff
	instructionApplyActions = 4
	actionOutput            = 0
	actionSetField          = 25
	portNormal              = 0xfffffffa
	vlanPresent             = 0x1000
)

// redirectPriority is above that of the flow with which a bridge switches all other frames.
const redirectPriority = 1

// MACRange has the MAC addresses that equal First in the bits of Mask.
type MACRange struct{ First, Mask net.HardwareAddr }

// Redirect is a flow that replaces the destination of some frames, and then switches them as usual.
type Redirect struct {
	Cookie uint64
	VLAN   int      // of the frames, or 0 for untagged ones
	From   MACRange // the sources of the frames
	To     net.HardwareAddr
}

// AddRedirect adds a flow to the first table of a bridge. ctx should have a deadline.
func AddRedirect(ctx context.Context, path string, r Redirect) error {
	vlan := uint16(0)
	if r.VLAN != 0 {
		vlan = vlanPresent | uint16(r.VLAN)
	}
	match := appendField(nil, fieldVLAN, binary.BigEndian.AppendUint16(nil, vlan))
	match = appendMaskedField(match, fieldEthernetSource, r.From.First, r.From.Mask)

	setField := appendField(nil, fieldEthernetDestination, r.To)
	actions := appendBlock(nil, actionSetField, append(setField, 0, 0))                  // the length of an action includes its padding
	output := append(binary.BigEndian.AppendUint32(nil, portNormal), make([]byte, 8)...) // the port, max_len and padding
	actions = appendBlock(actions, actionOutput, output)
	instructions := appendBlock(nil, instructionApplyActions, slices.Concat(make([]byte, 4), actions))

	return modifyFlows(ctx, path, commandAdd, r.Cookie, match, instructions)
}

// DeleteFlows deletes the flows with a cookie from the first table of a bridge. ctx should have a deadline.
func DeleteFlows(ctx context.Context, path string, cookie uint64) error {
	return modifyFlows(ctx, path, commandDelete, cookie, nil, nil)
}

// modifyFlows sends a struct ofp_flow_mod, and waits until the bridge has executed it.
func modifyFlows(ctx context.Context, path string, command uint8, cookie uint64, match, instructions []byte) error {
	body := binary.BigEndian.AppendUint64(nil, cookie)
	body = binary.BigEndian.AppendUint64(body, ^uint64(0)) // the mask of the cookie
	body = append(body, 0, command)                        // the table and the command
	body = append(body, make([]byte, 4)...)                // no timeouts
	body = binary.BigEndian.AppendUint16(body, redirectPriority)
	body = binary.BigEndian.AppendUint32(body, noBuffer)
	body = binary.BigEndian.AppendUint32(body, anyPortOrGroup)
	body = binary.BigEndian.AppendUint32(body, anyPortOrGroup)
	body = append(body, make([]byte, 4)...) // flags and importance
	body = append(appendBlock(body, matchTypeOXM, match), instructions...)

	return withConn(ctx, path, func(c *conn) error {
		_, err := c.exchange(typeBarrierReply, message{kind: typeFlowMod, body: body}, message{kind: typeBarrierRequest})
		return err
	})
}
