package match

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSetsResolveReferences(t *testing.T) {
	sets := &Sets{
		Addresses: map[string][]netip.Prefix{"a.b_ip4": {netip.MustParsePrefix("10.0.0.0/24")}, "empty": nil, "macs": nil},
		MACs:      map[string][][6]byte{"macs": {{2, 0, 0, 0, 0, 1}}},
		Ports:     map[string]map[string]bool{"g": {"p": true}},
	}
	p := Packet{EthType: 0x800, Inport: "p", Src: netip.MustParseAddr("10.0.0.1"), Dst: netip.MustParseAddr("10.0.1.1")}
	p.EthSrc = [6]byte{2, 0, 0, 0, 0, 1}
	for text, want := range map[string]bool{
		`ip4.src == $a.b_ip4`:           true,
		`ip4.dst == $a.b_ip4`:           false,
		`ip4.dst != $a.b_ip4`:           true,
		`ip4.dst == {10.0.1.1, $empty}`: true,
		`eth.dst == $empty`:             false,
		`eth.src == $macs`:              true,
		`eth.dst == $macs`:              false,
		`inport == {"q", @g}`:           true,
		`outport == @g`:                 false,
	} {
		e, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, text, Render(e))
		got, err := sets.Eval(e, p)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}
	_, err := sets.Eval(Or(Is(IP), PortGroup(Inport, "empty")), p)
	require.EqualError(t, err, "unknown address set or port group @empty")
	require.False(t, Eval(AddrsOrSets(IP4Src, nil, "a.b_ip4"), p))
}

func TestEvalFailsOnlyIfTheChassisDecides(t *testing.T) {
	packet := Packet{EthType: 0x800}
	resident := ChassisResident("a")

	for _, onChassis := range []Expr{resident, Not(resident)} {
		matches, err := new(Sets).Eval(And(onChassis, Is(ARP)), packet)
		require.NoError(t, err)
		require.False(t, matches)

		matches, err = new(Sets).Eval(Or(onChassis, Is(IP4)), packet)
		require.NoError(t, err)
		require.True(t, matches)

		_, err = new(Sets).Eval(And(onChassis, Is(IP4)), packet)
		require.EqualError(t, err, "the result depends on is_chassis_resident")
	}
}
