package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// listFormerBackends returns the sorted addresses whose replies the gateway still translates.
func (f *fixture) listFormerBackends() []string {
	addresses := strings.Fields(f.nbctl("--bare", "--columns=logical_ip", "find", nbdb.NATTable, "type=dnat"))
	slices.Sort(addresses)
	return addresses
}

func TestLoadBalancerRemembersItsFormerBackends(t *testing.T) {
	t.Parallel()
	const a, b, c = "10.0.1.11", "10.0.1.12", "10.0.1.13"
	balancer := func(fields string) string { return document("LoadBalancer www", "scheme: public", fields) }
	serving := func(backends string) string {
		return balancer(address12 + ", listeners: [{port: 80}], backends: [" + backends + "]")
	}
	f := newFixture(t, shop+shopGateway+serving("a, b")+attachment("a", "app", "addresses: ["+a+"]")+
		attachment("b", "app", "addresses: ["+b+"]")+attachment("c", "app", "addresses: ["+c+"]"))
	require.Empty(t, f.listFormerBackends())

	f.apply(serving("b, c"))
	require.Equal(t, []string{a}, f.listFormerBackends())
	require.False(t, f.apply(serving("b, c")).Changed())

	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, []string{a, c}, f.listFormerBackends(), "a rollback removes a backend too")

	f.delete("Attachment c")
	f.apply(balancer(address12 + ", listeners: [{port: 80, targetPort: 8080}], backends: [b]"))
	require.Equal(t, []string{a, b}, f.listFormerBackends(), "b has connections on the old port, and c is gone")

	f.apply(balancer(address13 + ", listeners: [{port: 80}], backends: [a]"))
	require.Empty(t, f.listFormerBackends(), "no connection outlives the address")
	require.Empty(t, f.listDriftedVPCs())
}

func TestRenamedLoadBalancerKeepsItsFormerBackends(t *testing.T) {
	t.Parallel()
	const a, b = "10.0.1.11", "10.0.1.12"
	guests := attachment("a", "app", "addresses: ["+a+"]") + attachment("b", "app", "addresses: ["+b+"]") + attachment("c", "app")
	serving := func(name, backends string) string {
		return shop + shopGateway + publicBalancer(name, address12+", backends: ["+backends+"]")
	}
	f := newFixture(t, serving("www", "a, b, c")+guests)
	f.apply(serving("www", "b, c"))

	f.prune(serving("web", "c") + guests)
	require.Equal(t, []string{a, b}, f.listFormerBackends())
}

func TestFormerBackendsAreBounded(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+shopGateway+tier("pool", "10.0.4.0/22"))
	deploy := func(generation string, count int) {
		var guests string
		var names []string
		for i := range count {
			names = append(names, fmt.Sprint(generation, i))
			guests += attachment(names[i], "pool")
		}
		f.apply(guests + publicBalancer("www", "backends: ["+strings.Join(names, ", ")+"]"))
	}

	deploy("first", model.MaxBackends)
	deploy("second", 2)
	deploy("third", 1)
	former := f.listFormerBackends()
	require.Len(t, former, model.MaxBackends)
	require.Contains(t, former, f.attachment("second1").Addresses[0].String(), "the latest stay")
}
