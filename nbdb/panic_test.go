package nbdb

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// panickingHandler panics in Update, or only in the updates that follow the initial rows.
type panickingHandler struct {
	acceptsInitialRows bool
	ready              func()
}

func (h *panickingHandler) Update([]Change) {
	if !h.acceptsInitialRows {
		panic("a defect")
	}
	h.acceptsInitialRows = false
}

func (h *panickingHandler) Ready(func(context.Context) error) { h.ready() }

func TestPanicInUpdateEndsOnlyTheMonitor(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	for _, acceptsInitialRows := range []bool{false, true} {
		h := &panickingHandler{acceptsInitialRows, func() { commit(t, c, Diff(Fragment{}, numberedSwitch(0), nil)) }}
		require.ErrorAs(t, c.Monitor(testContext(t), h, allTables()...), new(*panics.Error))
	}
	startRecorder(t, c, allTables()...).requireCurrent()
}

type panickingReply struct{}

func (*panickingReply) UnmarshalJSON([]byte) error { panic("a defect") }

func TestPanicInADecoderEndsOnlyTheSession(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	s, err := c.connect(testContext(t))
	require.NoError(t, err)
	_, err = s.call(testContext(t), "list_dbs", []any{}, &panickingReply{})
	require.ErrorAs(t, err, new(*panics.Error))
	read(t, c, allTables()...)
}
