package openflow

import (
	"context"
	"encoding/binary"
)

// The constants of the meter features (OpenFlow 1.5.1, 7.3.5).
const (
	multipartMeterFeatures = 11
	maxMeterLength         = 4 // of max_meter, the first field of the reply
)

// ReadMaxMeters returns the number of meters that a bridge supports. ctx should have a deadline.
func ReadMaxMeters(ctx context.Context, path string) (maxMeters uint32, err error) {
	request := make([]byte, multipartHeaderLength)
	binary.BigEndian.PutUint16(request, multipartMeterFeatures)

	err = withConn(ctx, path, func(c *conn) error {
		reply, err := c.exchange(typeMultipartReply, message{kind: typeMultipartRequest, body: request})
		if err != nil {
			return err
		}
		if len(reply.body) < multipartHeaderLength+maxMeterLength {
			return errTruncated
		}

		maxMeters = binary.BigEndian.Uint32(reply.body[multipartHeaderLength:])
		return nil
	})
	return maxMeters, err
}
