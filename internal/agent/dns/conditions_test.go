package dns

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestRunProbesTheServersOfVPCsThatForward(t *testing.T) {
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.2:0")
	require.NoError(t, err)
	defer conn.Close()
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		w.WriteMsg(new(dns.Msg).SetReply(query))
	}))
	s, _ := newRecordedService(t)
	s.upstreams = resolver.NewUpstreams(conn.LocalAddr().(*net.UDPAddr).AddrPort().Port(), time.Now)
	require.Empty(t, s.Conditions())

	s.offerZones(map[string]zoneData{
		"shop":   {config: `{"domain": "v.internal", "forwarders": ["127.0.0.3", "127.0.0.2"]}`},
		"lab":    {config: `{"domain": "v.internal", "forwarders": ["127.0.0.3"]}`},
		"closed": {config: `{"domain": "v.internal"}`},
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.Run(ctx)
	}()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.Equal(t, []api.Condition{
			{Type: api.ConditionDNSUpstream, Subject: "lab", State: model.PathDown, Message: "no answer from 127.0.0.3: connection refused"},
			{Type: api.ConditionDNSUpstream, Subject: "shop", State: model.PathUp},
		}, s.Conditions())
	}, testflag.Scale(time.Minute), 10*time.Millisecond)

	cancel()
	<-stopped
	assert.Empty(t, s.Conditions())
}
