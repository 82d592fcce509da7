package vswitchdb_test

import (
	"bufio"
	"context"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestScanDaemonVisitsTheLinesOfAReply(t *testing.T) {
	for name, c := range map[string]struct {
		reply, wantErr string
		want           []string
	}{
		"result first": {reply: `{"id":0,"result":"a\nb\n","error":null}`, want: []string{"a", "b"}},
		"result last":  {reply: `{"error":null,"id":0,"result":"a\n\nb"}`, want: []string{"a", "b"}},
		"empty":        {reply: `{"id":0,"result":"","error":null}`},
		"escapes":      {reply: `{"result":"a\"b\\n\nc\\"}`, want: []string{`a\"b\\n`, `c\\`}},
		"long": {
			reply: `{"result":"` + strings.Repeat(`abc\n`, 50_000) + `"}`,
			want:  strings.Fields(strings.Repeat("abc ", 50_000)),
		},
		"error":     {reply: `{"result":null,"error":"no datapath\nsee the log\n"}`, wantErr: "dump: no datapath; see the log"},
		"truncated": {reply: `{"result":"a\nb`, want: []string{"a"}, wantErr: "dump: unexpected EOF"},
		"no reply":  {wantErr: "dump: EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			socket := filepath.Join(labtest.TempDir(t), "daemon.ctl")
			listener, err := net.Listen("unix", socket)
			require.NoError(t, err)
			var daemon sync.WaitGroup
			defer daemon.Wait()
			defer listener.Close()
			daemon.Go(func() {
				if conn, err := listener.Accept(); err == nil {
					defer conn.Close()
					bufio.NewReader(conn).ReadString('\n')
					conn.Write([]byte(c.reply))
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
			defer cancel()

			var lines []string
			err = vswitchdb.ScanDaemon(ctx, socket, func(line string) { lines = append(lines, line) }, "dump")
			require.Equal(t, c.want, lines)
			if c.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.EqualError(t, err, c.wantErr)
			}
		})
	}
}
