package openflow

import (
	"encoding/binary"
	"slices"
)

// This file encodes the two parts of which the messages are made: fields, and padded blocks (see cutBlock). A
// field has a header of 32 bits:
//
//	| class: 16 | number: 7 | has mask: 1 | length: 8 | value | mask, if any |

// fieldID is the class and the number of a match or statistics field, as the first three bytes of
// its header encode them (OpenFlow 1.5.1, 7.2.3.2 and 7.2.4.2).
type fieldID uint32

const (
	fieldInPort              fieldID = 0x8000 << 7
	fieldMetadata            fieldID = 0x8000<<7 | 2
	fieldEthernetDestination fieldID = 0x8000<<7 | 3
	fieldEthernetSource      fieldID = 0x8000<<7 | 4
	fieldVLAN                fieldID = 0x8000<<7 | 6
	fieldXReg7               fieldID = 0x8001<<7 | 7 // reg14 and reg15
	fieldDuration            fieldID = 0x8002 << 7
	fieldIdleTime            fieldID = 0x8002<<7 | 1
	fieldPackets             fieldID = 0x8002<<7 | 4
	fieldBytes               fieldID = 0x8002<<7 | 5
)

const (
	// itemHeaderLength is the length of the header of a field, and of a block.
	itemHeaderLength = 4
	// alignment is the multiple of bytes to which blocks are padded.
	alignment = 8
)

// readField returns the value of a 64-bit field in a list of fields, and ignores its mask. An absent field reads as 0.
func readField(fields []byte, wanted fieldID) uint64 {
	for len(fields) >= itemHeaderLength {
		id := fieldID(binary.BigEndian.Uint32(fields) >> 9)
		end := itemHeaderLength + int(fields[3])
		if end > len(fields) {
			break
		}
		if value := fields[itemHeaderLength:end]; id == wanted && len(value) >= 8 {
			return binary.BigEndian.Uint64(value)
		}
		fields = fields[end:]
	}
	return 0
}

// appendField appends a field without a mask.
func appendField(fields []byte, id fieldID, value []byte) []byte {
	fields = binary.BigEndian.AppendUint32(fields, uint32(id)<<9|uint32(len(value)))
	return append(fields, value...)
}

// appendMaskedField appends a field with a mask of the same length as the value.
func appendMaskedField(fields []byte, id fieldID, value, mask []byte) []byte {
	const hasMask = 1 << 8
	fields = binary.BigEndian.AppendUint32(fields, uint32(id)<<9|hasMask|uint32(2*len(value)))
	return slices.Concat(fields, value, mask)
}

// cutBlock splits off a match, a list of statistics or a property. Each has a 16-bit type, a 16-bit
// length that includes these two, a value, and padding.
func cutBlock(data []byte) (kind uint16, value, rest []byte, err error) {
	if len(data) < itemHeaderLength {
		return 0, nil, nil, errTruncated
	}
	length := int(binary.BigEndian.Uint16(data[2:]))
	if length < itemHeaderLength || padLength(length) > len(data) {
		return 0, nil, nil, errTruncated
	}
	return binary.BigEndian.Uint16(data), data[itemHeaderLength:length], data[padLength(length):], nil
}

// appendBlock is the inverse of cutBlock.
func appendBlock(data []byte, kind uint16, value []byte) []byte {
	length := itemHeaderLength + len(value)
	data = binary.BigEndian.AppendUint16(data, kind)
	data = binary.BigEndian.AppendUint16(data, uint16(length))
	data = append(data, value...)
	return append(data, make([]byte, padLength(length)-length)...)
}

func padLength(length int) int { return (length + alignment - 1) / alignment * alignment }
