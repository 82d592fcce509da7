package observe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"unique"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// When an ACL row that logs denies a packet, the integration bridge sends the packet to its OpenFlow controllers.
// This file listens as one more controller, and keeps the packet's header in the dropLog of its VPC.

// The userdata of a logged packet has an opcode, 4 bytes of padding, the verdict, the severity and the
// row's name (struct action_header and struct log_pin_header in OVN).
const (
	opcodeLog     = 7
	verdictOffset = 8
	nameOffset    = 10

	verdictDrop   = 1
	verdictReject = 2
)

// ReadDrops returns a VPC's denied packets after a position of an earlier result, or all for position 0.
// It fails while the agent cannot record packets.
func (s *Service) ReadDrops(vpc string, after uint64) (api.AgentDrops, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.listenErr != nil:
		return api.AgentDrops{}, s.listenErr
	case s.sb == nil:
		return api.AgentDrops{}, errNoSouthbound
	case s.logs[vpc] == nil:
		return api.AgentDrops{Items: []api.AgentDrop{}, Position: after}, nil
	}
	return s.logs[vpc].read(after), nil
}

// listen records denied packets until ctx ends or the connection breaks.
func (s *Service) listen(ctx context.Context) error {
	socket, err := s.findSocket()
	if err == nil {
		listener := openflow.Listener{Ready: s.startListening, Packet: s.receivePacket, Overflow: s.recordLoss}
		err = s.runWithRecovery(func() error { return openflow.Listen(ctx, socket, listener) })
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.listenErr = fmt.Errorf("the agent cannot receive denied packets: %w", err)
	s.metrics.listening.Set(0)
	return err
}

func (s *Service) startListening() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if errors.Is(s.listenErr, errStarting) { // nothing has been recorded or read
		for vpc := range s.logs {
			s.logs[vpc] = newDropLog(s.opts.Now())
		}
	} else {
		s.markInterruption()
	}

	s.listenErr = nil
	s.metrics.listening.Set(1)
}

func (s *Service) recordLoss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markInterruption()
}

// markInterruption notes in the logs of all VPCs that packets may have been missed until now. The caller holds
// s.mu.
func (s *Service) markInterruption() {
	for _, log := range s.logs {
		log.addInterruption(s.opts.Now())
	}
}

// receivePacket loses only the packet that causes a panic, so that one guest cannot stop the recording for all.
func (s *Service) receivePacket(packet openflow.PacketIn) {
	if s.opts.Panics.Do(s.opts.Log, panics.Observe, func() { s.recordPacket(packet) }) != nil {
		s.recordLoss()
	}
}

// recordPacket keeps the header of a packet that an ACL row of an observed tier has denied. It discards
// all other packets, such as DHCP requests.
func (s *Service) recordPacket(packet openflow.PacketIn) {
	if len(packet.Userdata) < nameOffset || binary.BigEndian.Uint32(packet.Userdata) != opcodeLog {
		return
	}
	verdict := packet.Userdata[verdictOffset]
	if verdict != verdictDrop && verdict != verdictReject {
		return
	}
	h, isIP := parseHeader(packet.Frame)
	if !isIP {
		return
	}

	// reg14 is the logical input port, and reg15 the output port (ovn-architecture(7)). A switch chooses
	// the output port after it has applied the egress rules of the sender.
	isIngress := packet.Reg15 != 0
	port := packet.Reg14
	if isIngress {
		port = packet.Reg15
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	sw := s.byKey[packet.Metadata]
	if sw == nil || s.logs[sw.vpc] == nil {
		return
	}

	s.logs[sw.vpc].add(event{
		time:       s.opts.Now().UnixNano(),
		datapath:   unique.Make(sw.datapath),
		attachment: unique.Make(sw.attachments[port]),
		row:        unique.Make(string(packet.Userdata[nameOffset:])),
		header:     h,
		isIngress:  isIngress,
		isRejected: verdict == verdictReject,
	})
	s.metrics.denied.Inc()
}
