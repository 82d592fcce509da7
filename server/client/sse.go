package client

import (
	"bufio"
	"errors"
	"io"
	"strings"
)

// sseEvent is a server-sent event.
type sseEvent struct {
	event, id, data string
}

// sseReader parses a stream of server-sent events (WHATWG HTML, section 9.2).
type sseReader struct {
	r    *bufio.Reader
	size int // bytes of the current event read so far
}

func newSSEReader(r io.Reader) *sseReader { return &sseReader{r: bufio.NewReader(r)} }

// readEvent returns the next event. It discards comments, unknown fields, events without data, and
// an incomplete event at the end of the stream.
func (s *sseReader) readEvent() (sseEvent, error) {
	var ev sseEvent
	var data []string
	for {
		line, err := s.readLine()
		switch {
		case err != nil:
			return sseEvent{}, err
		case line == "" && data != nil: // an empty line ends an event
			ev.data = strings.Join(data, "\n")
			s.size = 0
			return ev, nil
		case line == "":
			ev = sseEvent{}
			s.size = 0
			continue
		}

		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch name {
		case "event":
			ev.event = value
		case "id":
			ev.id = value
		case "data":
			data = append(data, value)
		}
	}
}

func (s *sseReader) readLine() (string, error) {
	var line []byte
	for {
		part, err := s.r.ReadSlice('\n')
		line = append(line, part...)
		s.size += len(part)
		if s.size > maxResponseBytes {
			return "", errTooLarge
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil {
			return "", err
		}
		return strings.TrimSuffix(strings.TrimSuffix(string(line), "\n"), "\r"), nil
	}
}
