package openflow

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The messages of a real ovs-vswitchd are tested by TestLiveTraffic in test/wire.

func encodeMessage(kind uint8, body []byte) []byte {
	header := binary.BigEndian.AppendUint16([]byte{version, kind}, uint16(headerLength+len(body)))
	return slices.Concat(header, make([]byte, 4), body)
}

func encodePacketIn() []byte {
	maskedRegisters := binary.BigEndian.AppendUint32(nil, uint32(fieldXReg7)<<9|1<<8|16)
	maskedRegisters = binary.BigEndian.AppendUint64(maskedRegisters, 3<<32|4)
	maskedRegisters = binary.BigEndian.AppendUint64(maskedRegisters, ^uint64(0))
	body := appendBlock(newNiciraHeader(subtypePacketIn2), propertyPacket, []byte("frame"))
	body = appendBlock(body, propertyMetadata, appendUint64Field(maskedRegisters, fieldMetadata, 7))
	return encodeMessage(typeExperimenter, appendBlock(body, propertyUserdata, []byte("userdata")))
}

func encodeFlowReply(flags uint8, packets uint64) []byte {
	entry := appendBlock(make([]byte, flowHeaderLength), matchTypeOXM, appendUint64Field(nil, fieldMetadata, 7))
	entry = appendBlock(entry, 0, appendUint64Field(appendUint64Field(nil, fieldDuration, 2<<32|5), fieldPackets, packets))
	binary.BigEndian.PutUint16(entry, uint16(len(entry)))
	return encodeMessage(typeMultipartReply, append([]byte{0, multipartFlowDesc, 0, flags, 0, 0, 0, 0}, entry...))
}

// serveBridge sends messages to the first client. It returns the socket's path, and a function that
// waits until the client has left and returns all that it has sent.
func serveBridge(t *testing.T, messages ...[]byte) (path string, received func() []byte) {
	path = filepath.Join(t.TempDir(), "br.mgmt")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	done := make(chan []byte, 1)
	go func() {
		defer close(done)
		client, err := listener.Accept()
		if !assert.NoError(t, err) {
			return
		}
		defer client.Close()
		_, _ = client.Write(slices.Concat(messages...)) // the client may have given up
		data, _ := io.ReadAll(client)
		done <- data
	}()
	return path, func() []byte { return <-done }
}

func TestListenKeepsFragmentModeAndAnswersEcho(t *testing.T) {
	const fragmentMode = 3
	path, received := serveBridge(t, encodeMessage(typeHello, nil), encodeMessage(typeGetConfigReply, []byte{0, fragmentMode, 0, 0}),
		encodeMessage(typeBarrierReply, nil), encodeMessage(typeEchoRequest, []byte("ping")), encodePacketIn())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	isReady := false
	err := Listen(ctx, path, Listener{Ready: func() { isReady = true }, Packet: func(packet PacketIn) {
		assert.True(t, isReady)
		assert.Equal(t, PacketIn{Frame: []byte("frame"), Userdata: []byte("userdata"), Metadata: 7, Reg14: 3, Reg15: 4}, packet)
		cancel()
	}})
	require.ErrorIs(t, err, context.Canceled)
	sent := string(received())
	require.Contains(t, sent, string(encodeMessage(typeSetConfig, []byte{0, fragmentMode, 0xff, 0xff})))
	require.Contains(t, sent, string(encodeMessage(typeEchoReply, []byte("ping"))))
}

func TestDumpFlowsReadsAllParts(t *testing.T) {
	path, _ := serveBridge(t, encodeMessage(typeHello, nil), encodeFlowReply(multipartFlagMore, 1), encodeFlowReply(0, 2))
	var packets []uint64
	require.NoError(t, DumpFlows(t.Context(), path, 7, func(flow Flow) {
		assert.EqualValues(t, 7, flow.Metadata)
		assert.Equal(t, 2*time.Second+5, flow.Age)
		packets = append(packets, flow.Packets)
	}))
	require.Equal(t, []uint64{1, 2}, packets)
}

func TestDumpFlowsReportsFailures(t *testing.T) {
	hello := encodeMessage(typeHello, nil)
	for want, messages := range map[string][]byte{
		"does not offer OpenFlow 1.5": append([]byte{version - 1}, hello[1:]...),
		"type and code 00010002":      slices.Concat(hello, encodeMessage(typeError, []byte{0, 1, 0, 2})),
		"truncated":                   slices.Concat(hello, encodeMessage(typeMultipartReply, make([]byte, multipartHeaderLength+1))),
	} {
		path, _ := serveBridge(t, messages)
		require.ErrorContains(t, DumpFlows(t.Context(), path, AnyMetadata, func(Flow) {}), want)
	}
}

// discardingSocket accepts all writes.
type discardingSocket struct{ net.Conn }

func (discardingSocket) Write(data []byte) (int, error)   { return len(data), nil }
func (discardingSocket) SetWriteDeadline(time.Time) error { return nil }

func FuzzReceive(f *testing.F) {
	f.Add(slices.Concat(encodeMessage(typeEchoRequest, nil), encodePacketIn()))
	f.Add(slices.Concat(encodeFlowReply(multipartFlagMore, 1), encodeFlowReply(0, 2)))
	f.Fuzz(func(t *testing.T, stream []byte) {
		open := func() *conn {
			return &conn{socket: discardingSocket{}, reader: bufio.NewReader(bytes.NewReader(stream))}
		}
		require.Error(t, open().receivePackets(Listener{Overflow: func() {}, Packet: func(packet PacketIn) {
			require.True(t, bytes.Contains(stream, packet.Frame) && bytes.Contains(stream, packet.Userdata))
		}}))
		_ = open().receiveFlows(func(flow Flow) { require.True(t, bytes.Contains(stream, flow.Match)) })
	})
}

func appendUint64Field(fields []byte, id fieldID, value uint64) []byte {
	return appendField(fields, id, binary.BigEndian.AppendUint64(nil, value))
}
