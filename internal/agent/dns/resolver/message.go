package resolver

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/miekg/dns"
)

// The layout of a message in bytes (RFC 1035, 4.1).
const (
	headerSize = 12
	// The offsets in the header of the numbers of entries in each section.
	questionCountOffset   = 4
	answerCountOffset     = 6
	authorityCountOffset  = 8
	additionalCountOffset = 10

	// questionFieldsSize covers the type and the class, which follow the name of a question.
	questionFieldsSize = 4
	// recordFieldsSize covers the type, the class, the TTL and the length of the data, which follow the name of a record.
	recordFieldsSize = 10
	// emptyOPTSize is the size of an OPT record without options. Its name is the root.
	emptyOPTSize = 1 + recordFieldsSize

	maxLabelSize = 63
	pointerMask  = 0xc0
	pointerSize  = 2
)

var errMalformed = errors.New("the message is malformed")

// message is a query of a guest or a response of an upstream server. Its records stay encoded: a record can hold
// thousands of compressed names, and dns.Msg.Unpack would turn the 2 bytes of each into a string of up to 1 KB.
//
//	| header | question | record | record | OPT record | record |
//	                    ^ ends[0]^ ends[1]^ ends[2]
type message struct {
	// Msg has the header, the question, and the OPT record without its options.
	dns.Msg
	packet []byte
	// ends has the offsets at which the question and each record end. It stops before the first OPT or
	// TSIG record, because those concern only one exchange.
	ends []uint16
}

// parse reads a packet of at most dns.MaxMsgSize bytes, and keeps a reference to it. If the packet does not have
// exactly one question, parse reads only the header. After an error, m has the parts before the error.
func (m *message) parse(packet []byte) error {
	if len(packet) < headerSize {
		return errMalformed
	}

	m.packet = packet
	if err := m.Unpack(packet[:headerSize]); err != nil {
		return err
	}
	if m.count(questionCountOffset) != 1 {
		return nil
	}

	offset, err := m.parseQuestion()
	if err != nil {
		return err
	}
	return m.parseRecords(offset)
}

// count returns the number of entries that the header claims for a section.
func (m *message) count(offset int) int { return int(binary.BigEndian.Uint16(m.packet[offset:])) }

func (m *message) parseQuestion() (end int, err error) {
	nameEnd, isCompressed := skipName(m.packet, headerSize)
	end = nameEnd + questionFieldsSize
	// No name precedes the question, so a pointer in it cannot be valid.
	if isCompressed || end > len(m.packet) {
		return 0, errMalformed
	}

	name, _, err := dns.UnpackDomainName(m.packet, headerSize)
	if err != nil {
		return 0, err
	}

	fields := m.packet[nameEnd:end]
	m.Question = []dns.Question{{Name: name, Qtype: binary.BigEndian.Uint16(fields), Qclass: binary.BigEndian.Uint16(fields[2:])}}
	m.ends = []uint16{uint16(end)}
	return end, nil
}

// parseRecords finds the ends of the records, which start at an offset. It decodes only the OPT record (EDNS).
func (m *message) parseRecords(offset int) error {
	firstAdditional := m.count(answerCountOffset) + m.count(authorityCountOffset)
	isRelayed := true
	for i := range firstAdditional + m.count(additionalCountOffset) {
		header, end, err := skipRecord(m.packet, offset)
		if err != nil {
			return err
		}

		switch header.Rrtype {
		case dns.TypeOPT:
			if i < firstAdditional || m.IsEdns0() != nil { // RFC 6891, 6.1.1
				return errMalformed
			}
			opt := &dns.OPT{Hdr: header}
			m.Extra = []dns.RR{opt}
			m.Rcode |= opt.ExtendedRcode()
			isRelayed = false
		case dns.TypeTSIG:
			isRelayed = false
		}

		if isRelayed {
			m.ends = append(m.ends, uint16(end))
		}
		offset = end
	}
	return nil
}

// skipRecord returns the header of the record at an offset, without the name, and the offset after the record.
func skipRecord(packet []byte, offset int) (header dns.RR_Header, end int, err error) {
	nameEnd, _ := skipName(packet, offset)
	if nameEnd+recordFieldsSize > len(packet) {
		return header, 0, errMalformed
	}

	fields := packet[nameEnd:]
	header = dns.RR_Header{
		Rrtype:   binary.BigEndian.Uint16(fields),
		Class:    binary.BigEndian.Uint16(fields[2:]),
		Ttl:      binary.BigEndian.Uint32(fields[4:]),
		Rdlength: binary.BigEndian.Uint16(fields[8:]),
	}

	end = nameEnd + recordFieldsSize + int(header.Rdlength)
	if end > len(packet) {
		return header, 0, errMalformed
	}
	return header, end, nil
}

// skipName returns the offset after a name, and whether the name ends with a pointer (RFC 1035, 4.1.4).
// It does not follow the pointer. A malformed name extends to the end of the packet.
func skipName(packet []byte, offset int) (end int, isCompressed bool) {
	for offset < len(packet) {
		size := int(packet[offset])
		switch {
		case size == 0:
			return offset + 1, false
		case size&pointerMask == pointerMask:
			return offset + pointerSize, true
		case size > maxLabelSize:
			return len(packet), false
		}
		offset += 1 + size
	}
	return len(packet), false
}

// relay turns a response into the reply to a guest's query, which must have the same question. The reply has at
// most limit bytes, and overwrites the packet of the response.
//
// The records keep their offsets, and are only removed from the end, so their pointers stay valid.
func (m *message) relay(query *dns.Msg, limit int) []byte {
	// Keep the records that fit, and leave room for an OPT record if the guest uses EDNS.
	optRecords := 0
	if query.IsEdns0() != nil {
		optRecords = 1
	}
	ends := slices.DeleteFunc(slices.Clone(m.ends), func(end uint16) bool { return int(end)+optRecords*emptyOPTSize > limit })

	// Additional records are optional, so a reply without them is not truncated (RFC 2181, 9). All of them
	// are removed together, because a guest would take a part of a record set for the whole set.
	requiredEnds := min(len(m.ends), 1+m.count(answerCountOffset)+m.count(authorityCountOffset))
	if len(ends) < len(m.ends) {
		ends = ends[:min(len(ends), requiredEnds)]
	}

	// The reply starts as one without records, so that it has the guest's ID and spelling of the name.
	reply := newReply(query, m.Rcode)
	reply.Truncated = m.Truncated || len(ends) < requiredEnds
	reply.AuthenticatedData = m.AuthenticatedData
	frame := packReply(query, reply, limit)
	head := frame[:ends[0]] // the header and the question
	opt := frame[ends[0]:]

	// Count the remaining records of each section in the header.
	records := len(ends) - 1
	answers := min(records, m.count(answerCountOffset))
	authorities := min(records-answers, m.count(authorityCountOffset))
	binary.BigEndian.PutUint16(head[answerCountOffset:], uint16(answers))
	binary.BigEndian.PutUint16(head[authorityCountOffset:], uint16(authorities))
	binary.BigEndian.PutUint16(head[additionalCountOffset:], uint16(records-answers-authorities+optRecords))

	copy(m.packet, head)
	return append(m.packet[:ends[records]], opt...)
}
