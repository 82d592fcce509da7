package vswitchdb

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"syscall"
)

// ControlReply is the answer of a daemon to a command on its control socket.
type ControlReply struct {
	Socket string // the path of the socket
	Text   string // without surrounding space
}

// CallDaemon runs a command as ovs-appctl(8) does, on the first listening socket that matches a
// pattern of filepath.Glob. ctx must have a deadline.
func CallDaemon(ctx context.Context, pattern, command string, args ...string) (ControlReply, error) {
	conn, socket, err := sendCommand(ctx, pattern, command, args)
	if err != nil {
		return ControlReply{Socket: socket}, err
	}
	defer conn.Close()

	var reply struct{ Result, Error string }
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return ControlReply{Socket: socket}, err
	}
	if reply.Error != "" {
		return ControlReply{Socket: socket}, fmt.Errorf("%s: %s", command, strings.TrimSpace(reply.Error))
	}
	return ControlReply{Socket: socket, Text: strings.TrimSpace(reply.Result)}, nil
}

// ScanDaemon is like CallDaemon for an answer that is too large to keep in memory. It visits each line that is not empty.
func ScanDaemon(ctx context.Context, pattern string, visit func(line string), command string, args ...string) error {
	conn, _, err := sendCommand(ctx, pattern, command, args)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	// encoding/json cannot return a string in parts. The reply has only one string value, in any position:
	// {"id":0,"result":"line\nline\n","error":null} or {"id":0,"result":null,"error":"message\n"}.
	reader := bufio.NewReaderSize(conn, 64<<10)
	var head string
	for !strings.HasSuffix(head, `":"`) {
		part, err := reader.ReadString('"')
		if err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
		head += part
	}

	isError := strings.HasSuffix(head, `"error":"`)
	var messages []string
	if isError {
		visit = func(line string) { messages = append(messages, line) }
	}
	if err := scanJSONString(reader, visit); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	if isError {
		return fmt.Errorf("%s: %s", command, strings.Join(messages, "; "))
	}
	return nil
}

// scanJSONString visits the lines of a JSON string that are not empty. The opening quote has been read.
// It decodes no escape sequence but that of a newline.
func scanJSONString(reader io.Reader, visit func(line string)) error {
	scanner := bufio.NewScanner(reader)
	scanner.Split(func(data []byte, isAtEOF bool) (advance int, line []byte, err error) {
		for i := 0; i < len(data); i++ {
			switch {
			case data[i] == '"':
				return i + 1, data[:i], bufio.ErrFinalToken
			case data[i] != '\\': // an ordinary character
			case bytes.HasPrefix(data[i:], []byte(`\n`)):
				return i + 2, data[:i], nil
			default:
				i++ // the escaped character
			}
		}
		if isAtEOF {
			return 0, nil, io.ErrUnexpectedEOF
		}
		return 0, nil, nil // asks the scanner for more data
	})

	for scanner.Scan() {
		if line := scanner.Text(); line != "" {
			visit(line)
		}
	}
	return scanner.Err()
}

// sendCommand returns the connection on which the reply will arrive before the deadline of ctx.
func sendCommand(ctx context.Context, pattern, command string, args []string) (conn net.Conn, socket string, err error) {
	sockets, err := filepath.Glob(pattern)
	if err != nil {
		return nil, "", err
	}

	for _, socket := range sockets {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if errors.Is(err, syscall.ECONNREFUSED) {
			continue // left behind by a crash
		}
		if err != nil {
			return nil, socket, err
		}

		deadline, _ := ctx.Deadline()
		if err = conn.SetDeadline(deadline); err == nil {
			params := append([]string{}, args...) // null is not valid
			err = json.NewEncoder(conn).Encode(map[string]any{"id": 0, "method": command, "params": params})
		}
		if err != nil {
			conn.Close()
			return nil, socket, err
		}
		return conn, socket, nil
	}
	return nil, "", fmt.Errorf("no process listens on %s", pattern)
}
