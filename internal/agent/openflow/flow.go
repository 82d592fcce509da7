package openflow

import (
	"context"
	"encoding/binary"
	"time"
)

// The constants of the flow descriptions (OpenFlow 1.5.1, 7.3.5.2).
const (
	multipartFlowDesc     = 1
	multipartHeaderLength = 8
	multipartFlagMore     = 1
	flowHeaderLength      = 24
	allTables             = 0xff
	anyPortOrGroup        = 0xffffffff
	matchTypeOXM          = 1
)

// AnyMetadata makes DumpFlows return all flows.
const AnyMetadata = 0

// Flow is an entry of a flow table, with its counters.
type Flow struct {
	// Table, Priority and Match identify the flow. Match is encoded.
	Table    uint8
	Priority uint16
	Match    []byte
	// Metadata is the value of that field in Match, or 0.
	Metadata uint64
	Cookie   uint64

	Packets, Bytes uint64
	// Age is the time since the flow was added, and IdleTime the time since its last packet.
	Age, IdleTime time.Duration
}

// DumpFlows passes the flows of a bridge that match a value of the field metadata to visit, which
// must not retain Flow.Match. ctx should have a deadline.
func DumpFlows(ctx context.Context, path string, metadata uint64, visit func(Flow)) error {
	return withConn(ctx, path, func(c *conn) error {
		if err := c.send(message{kind: typeMultipartRequest, body: encodeFlowRequest(metadata)}); err != nil {
			return err
		}
		return c.receiveFlows(visit)
	})
}

func encodeFlowRequest(metadata uint64) []byte {
	body := binary.BigEndian.AppendUint16(nil, multipartFlowDesc)
	body = append(body, make([]byte, 6)...) // flags and padding
	body = append(body, allTables, 0, 0, 0)
	body = binary.BigEndian.AppendUint32(body, anyPortOrGroup)
	body = binary.BigEndian.AppendUint32(body, anyPortOrGroup)
	body = append(body, make([]byte, 20)...) // padding, cookie and cookie mask

	var fields []byte
	if metadata != AnyMetadata {
		fields = appendField(fields, fieldMetadata, binary.BigEndian.AppendUint64(nil, metadata))
	}
	return appendBlock(body, matchTypeOXM, fields)
}

// receiveFlows reads the reply to a request for flows. The reply can have several messages, each with many flows.
func (c *conn) receiveFlows(visit func(Flow)) error {
	for {
		m, err := c.receive(typeMultipartReply)
		if err != nil {
			return err
		}
		if len(m.body) < multipartHeaderLength {
			return errTruncated
		}

		for entries := m.body[multipartHeaderLength:]; len(entries) > 0; {
			var flow Flow
			if flow, entries, err = cutFlow(entries); err != nil {
				return err
			}
			visit(flow)
		}

		if flags := binary.BigEndian.Uint16(m.body[2:]); flags&multipartFlagMore == 0 {
			return nil
		}
	}
}

// cutFlow splits off a struct ofp_flow_desc.
func cutFlow(entries []byte) (flow Flow, rest []byte, err error) {
	if len(entries) < flowHeaderLength {
		return Flow{}, nil, errTruncated
	}
	length := int(binary.BigEndian.Uint16(entries))
	if length < flowHeaderLength || length > len(entries) {
		return Flow{}, nil, errTruncated
	}

	_, match, afterMatch, err := cutBlock(entries[flowHeaderLength:length])
	if err != nil {
		return Flow{}, nil, err
	}
	_, statistics, _, err := cutBlock(afterMatch)
	if err != nil {
		return Flow{}, nil, err
	}

	return Flow{
		Table:    entries[4],
		Priority: binary.BigEndian.Uint16(entries[6:]),
		Match:    match,
		Metadata: readField(match, fieldMetadata),
		Cookie:   binary.BigEndian.Uint64(entries[16:]),
		Packets:  readField(statistics, fieldPackets),
		Bytes:    readField(statistics, fieldBytes),
		Age:      decodeDuration(readField(statistics, fieldDuration)),
		IdleTime: decodeDuration(readField(statistics, fieldIdleTime)),
	}, entries[length:], nil
}

// decodeDuration decodes 32 bits of seconds, followed by 32 bits of nanoseconds.
func decodeDuration(value uint64) time.Duration {
	return time.Duration(value>>32)*time.Second + time.Duration(uint32(value))
}
